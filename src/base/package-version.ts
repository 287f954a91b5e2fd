/** The version in package.json, which a browser or a bundle cannot read. `npm version` updates this file. */
export const packageVersion = '1.0.0-rc.8'
