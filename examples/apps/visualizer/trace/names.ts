/**
 * The display names of nodes. Simulated nodes have none; a live member that has joined has a long random ID.
 */

const names = new Map<number, string>()

export function nodeName(id: number): string {
  return names.get(id) ?? `n${id}`
}

/** Ignores an invalid member name, because names come from the network and end up in SVG markup. */
export function setNodeName(id: number, name: string): void {
  if (/^[\w.-]{1,128}$/.test(name)) names.set(id, name)
}

export function clearNodeNames(): void {
  names.clear()
}
