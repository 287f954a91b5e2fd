/** A tree of alternative runs. Acting in the past creates a branch and keeps the original. */

export interface Branch<T> {
  readonly id: number
  readonly parent: number | null
  /** The time of the fork. */
  readonly forkedAt: number
  /** Describes the action that caused the fork. */
  readonly label: string
  readonly value: T
}

export interface BranchRow<T> {
  readonly branch: Branch<T>
  /** The display row. The root is on row 0. */
  readonly row: number
}

export class Branches<T> {
  readonly #all: Branch<T>[] = []
  #active: Branch<T>

  constructor(root: T) {
    this.#active = { id: 0, parent: null, forkedAt: 0, label: 'first', value: root }
    this.#all.push(this.#active)
  }

  get all(): readonly Branch<T>[] {
    return this.#all
  }

  get active(): Branch<T> {
    return this.#active
  }

  /** Creates a child of the active branch and activates it. */
  fork(forkedAt: number, label: string, value: T): Branch<T> {
    const branch = { id: this.#all.length, parent: this.#active.id, forkedAt, label, value }
    this.#all.push(branch)
    this.#active = branch
    return branch
  }

  /** Replaces the active branch's value. */
  replaceActive(value: T): T {
    this.#active = { ...this.#active, value }
    this.#all[this.#active.id] = this.#active
    return value
  }

  select(id: number): Branch<T> {
    return (this.#active = this.#all[id] ?? this.#active)
  }

  /** Lists the branches depth-first, with the latest fork point first among siblings. */
  rows(): readonly BranchRow<T>[] {
    const rows: BranchRow<T>[] = []
    const visit = (branch: Branch<T>): void => {
      rows.push({ branch, row: rows.length })
      const children = this.#all.filter(({ parent }) => parent === branch.id)
      for (const child of children.sort((a, b) => b.forkedAt - a.forkedAt || a.id - b.id)) visit(child)
    }
    visit(this.#all[0] as Branch<T>)
    return rows
  }
}
