import { afterAll, afterEach, expect } from 'vitest'
import { Site } from './site.ts'

/** Starts a site for the current test file. A console error fails its test, unless `allowErrors` is set. */
export async function useSite({ allowErrors = false } = {}): Promise<Site> {
  const site = await Site.start()
  afterAll(() => site.stop())
  if (!allowErrors) afterEach(() => expect(site.errors.splice(0)).toEqual([]))
  return site
}
