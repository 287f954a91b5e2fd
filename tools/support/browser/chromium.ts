/** Finds and launches the system's Chromium. The tests never download a browser. */

import { existsSync } from 'node:fs'
import { type Browser, chromium } from 'playwright-core'

const defaultPaths = [
  '/usr/bin/chromium',
  '/usr/bin/chromium-browser',
  '/usr/bin/google-chrome',
  '/Applications/Google Chrome.app/Contents/MacOS/Google Chrome',
  'C:/Program Files/Google/Chrome/Application/chrome.exe',
]

/** Returns the path of Chromium, or `null` if it is not installed. `CHROMIUM_PATH` overrides the search. */
export function chromiumPath(): string | null {
  const override = process.env['CHROMIUM_PATH']
  if (override !== undefined && !existsSync(override))
    throw new Error(`CHROMIUM_PATH is ${override}, which does not exist`)
  return override ?? defaultPaths.find((path) => existsSync(path)) ?? null
}

export function launch(executablePath: string): Promise<Browser> {
  return chromium.launch({
    executablePath,
    // Disable background network access. The tests load only local pages.
    args: [
      '--disable-gpu',
      '--disable-quic',
      '--no-first-run',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-sync',
    ],
  })
}
