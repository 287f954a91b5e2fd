/** The address of `npm run visualizer`. The simulator prints links to it. */

export const pagePort = 7117
export const pageAddress = `http://127.0.0.1:${pagePort}/`
