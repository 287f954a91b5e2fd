export function unhex(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text, 'hex'))
}

export function hex(content: Uint8Array): string {
  return Buffer.from(content).toString('hex')
}
