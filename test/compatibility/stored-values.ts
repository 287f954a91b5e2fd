/** The values in the fixtures `values` and `values.backup`. Changing them invalidates those fixtures. */

const bytes = (length: number): Uint8Array => Uint8Array.from({ length }, (_, i) => i)

export const storedValues: Readonly<Record<string, unknown>> = {
  null: null,
  number: -0,
  text: "@1 'é€😀\n\ud800",
  longText: 'é€😀"\n'.repeat(400),
  json: { a: [1, true, null, { b: '!~' }] },
  longJson: Array.from({ length: 300 }, (_, id) => ({ id })),
  bytes: bytes(3),
  longBytes: bytes(2100),
  buffer: Buffer.from([0xff, 0x40]),
  date: new Date(1),
  mixed: [undefined, Infinity, -1n, new Map([[new Date(2), new Set([bytes(1)])]])],
  bare: Object.assign(Object.create(null), { a: 1 }),
  proto: { ['__proto__']: undefined },
}
