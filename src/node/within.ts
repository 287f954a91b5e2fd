/** Whether `promise` resolves within so many milliseconds. */
export function within(limit: number, promise: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve, reject) => {
    // Beyond that a timer ends at once.
    const timer = setTimeout(resolve, Math.min(limit, 2 ** 31 - 1), false)
    promise
      .finally(() => clearTimeout(timer))
      .then(() => true)
      .then(resolve, reject)
  })
}
