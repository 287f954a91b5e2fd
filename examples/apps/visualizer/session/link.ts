/** The URL fragments of the page. */

import { LinkError, readLink, type SharedRun } from '../../../../tools/sim/run-link.ts'

/** The fragment that opens the stored run of Free play. */
export const freePlayLink = '#play'

/** The parsed URL fragment. */
export type Route =
  | { readonly kind: 'own' }
  | { readonly kind: 'seed'; readonly seed: number }
  | { readonly kind: 'run'; readonly run: SharedRun }
  /** `step` counts from 1. */
  | { readonly kind: 'lesson'; readonly name: string; readonly step: number }
  /** Addresses of nodes, as `host:port`. */
  | { readonly kind: 'live'; readonly hosts: readonly string[] }

/** Parses `location.hash`. @throws LinkError if it is invalid */
export async function parseRoute(hash: string): Promise<Route> {
  const text = decodeURIComponent(hash.replace(/^#/, ''))
  if (text === '') return { kind: 'lesson', name: 'introduction', step: 1 }
  if (hash === freePlayLink) return { kind: 'own' }
  const [, name = '', value = ''] = /^(seed|lesson|live)=(.*)$/.exec(text) ?? []
  if (name === 'seed' && /^\d{1,10}$/.test(value)) return { kind: 'seed', seed: Number(value) % 2 ** 32 }
  if (name === 'seed') throw new LinkError('The seed must be an integer of up to ten digits, as in #seed=42')
  if (name === 'lesson') {
    const [lesson = '', step = '1'] = value.split('&step=')
    return { kind: 'lesson', name: lesson, step: Number(step) }
  }
  if (name === 'live') return { kind: 'live', hosts: hostsOf(value) }
  return { kind: 'run', run: await readLink(text) }
}

/** Returns the fragment that opens a lesson at a step. */
export function lessonLink(name: string, step = 1): string {
  return step === 1 ? `#lesson=${name}` : `#lesson=${name}&step=${step}`
}

/** Parses a comma-separated list of hosts, ignoring any scheme or trailing slash. */
function hostsOf(text: string): readonly string[] {
  return text
    .split(',')
    .map((host) => host.trim().replace(/^\w*:\/\/|\/$/g, ''))
    .filter((host) => host !== '')
}
