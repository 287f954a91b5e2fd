/** The address of `npm run visualizer`. The simulator and the KV example print links to it. */

export const pagePort = 7117
export const pageAddress = `http://127.0.0.1:${pagePort}/`
