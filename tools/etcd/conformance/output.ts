import { CommandError } from './args.ts'

const levels = ['DEBUG', 'INFO', 'WARN', 'ERROR', 'FATAL', 'NONE'] as const
type Level = (typeof levels)[number]

/**
 * The output buffer of a command. The core has no logger, so only level NONE matters: it suppresses all
 * output.
 */
export class Output {
  #level: Level = 'DEBUG'
  #text = ''

  get text(): string {
    return this.#text
  }

  get quiet(): boolean {
    return this.#level === 'NONE'
  }

  clear(): void {
    this.#text = ''
  }

  /** Sets the level by its case-insensitive name. Returns a function that restores the previous level. */
  setLevel(name: string): () => void {
    const before = this.#level
    const level = levels.find((known) => known === name.toUpperCase())
    if (level === undefined) throw new CommandError(`log levels must be either of [${levels.join(' ')}]`)
    this.#level = level
    return () => {
      this.#level = before
    }
  }

  write(text: string): void {
    if (!this.quiet) this.#text += text
  }

  /** Indents the output of `body` by two spaces. */
  indented(body: () => void): void {
    const before = this.#text
    this.#text = ''
    try {
      body()
    } finally {
      const inner = this.#text.replace(/\n$/, '')
      const lines = this.#text === '' ? [] : inner.split('\n')
      this.#text = before + lines.map((line) => `  ${line}\n`).join('')
    }
  }
}
