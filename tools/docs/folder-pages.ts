/** Gives each folder of the sidebars a page, so that a shortened address such as `/guide` leads somewhere. */

import { posix } from 'node:path'

/**
 * Returns the HTML, by path, of a redirect to the first page of each folder that has no index page. A static
 * host cannot send a redirect itself.
 * @param paths - The pages in the order of the sidebars, such as `/guide/locks.md`.
 */
export function folderPages(paths: readonly string[]): Map<string, string> {
  const redirects = new Map<string, string>()
  for (const path of paths) {
    const { dir, name } = posix.parse(path)
    const index = `${dir}/index.html`
    if (dir === '/' || paths.includes(`${dir}/index.md`) || redirects.has(index)) continue
    redirects.set(index, redirectTo(`${name}.html`))
  }
  return redirects
}

function redirectTo(url: string): string {
  return `<!doctype html>
<html lang="en">
<meta http-equiv="refresh" content="0; url=${url}">
<title>quorate</title>
<a href="${url}">Continue to the first page</a>
</html>
`
}
