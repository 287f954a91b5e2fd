type Method = (...args: never[]) => unknown

/**
 * Returns how often `action` calls a method of `prototype` before it returns. `vi.spyOn` does not suit the
 * methods of promises and maps, because the spy itself may call them.
 */
export function countCalls<Name extends string>(
  prototype: Record<NoInfer<Name>, Method>,
  name: Name,
  action: () => unknown,
): number {
  const original = prototype[name]
  let count = 0
  prototype[name] = function (this: unknown, ...args) {
    count++
    return original.apply(this, args)
  }

  try {
    action()
  } finally {
    prototype[name] = original
  }
  return count
}
