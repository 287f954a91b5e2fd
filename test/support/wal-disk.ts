/** An in-memory file system that injects faults and models what survives a power loss. */

import type { DirectoryLock, FileCall, FileSystem } from 'quorate/wal'

const sectorSize = 512

/** Thrown by each mutating call after the simulated power loss. */
export class PowerCut extends Error {
  override readonly name = 'PowerCut'
}

export function systemError(code: string): NodeJS.ErrnoException {
  return Object.assign(new Error(`${code}: injected`), { code })
}

class Content {
  bytes: Uint8Array
  size: number

  constructor(bytes: Uint8Array = new Uint8Array()) {
    this.bytes = bytes
    this.size = bytes.length
  }

  write(position: number, bytes: Uint8Array): void {
    const end = position + bytes.length
    if (end > this.bytes.length) {
      const larger = new Uint8Array(Math.max(end, 2 * this.bytes.length))
      larger.set(this.bytes.subarray(0, this.size))
      this.bytes = larger
    }
    this.bytes.set(bytes, position)
    this.size = Math.max(this.size, end)
  }

  truncate(size: number): void {
    this.bytes.fill(0, size, this.size)
    this.size = size
  }

  copy(): Content {
    return new Content(this.bytes.slice(0, this.size))
  }
}

/** An operation that has not been synced. */
export type Pending =
  | { readonly kind: 'write'; readonly inode: number; readonly position: number; readonly bytes: Uint8Array }
  | { readonly kind: 'size'; readonly inode: number; readonly size: number }
  | { readonly kind: 'names'; readonly set: readonly (readonly [path: string, inode: number | null])[] }

/** Decides whether a pending operation survives a power loss. For a write, it may decide per sector. */
export type Survival = (pending: Pending, index: number) => boolean | ((sector: number) => boolean)

interface Files {
  readonly names: Map<string, number>
  readonly contents: Map<number, Content>
}

/** `writeThrough` is split into `write` and `syncData`, because power can fail between them. */
export type DiskCall =
  | Exclude<FileCall, { readonly op: 'writeThrough' }>
  | { readonly op: 'syncData'; readonly file: number }

const mutatingOps: ReadonlySet<DiskCall['op']> = new Set([
  'open',
  'write',
  'truncate',
  'syncData',
  'sync',
  'rename',
  'remove',
  'syncDirectory',
])

export class WalDisk implements FileSystem {
  /** The files as a running process sees them. */
  #visible: Files = { names: new Map(), contents: new Map() }
  /** The synced state. */
  #durable: Files = { names: new Map(), contents: new Map() }
  pending: Pending[] = []
  readonly #handles = new Map<number, { readonly inode: number; readonly path: string }>()
  #nextHandle = 1
  #nextInode = 1
  #isLocked = false
  /** The number of mutating calls that succeed before the power fails. */
  callsUntilPowerCut = Infinity
  /** Runs before each call. It may throw, or return a byte count to force a short write. */
  fault: (call: DiskCall) => number | undefined = () => undefined
  /** Runs before each mutating call takes effect. */
  onMutation: (call: DiskCall) => void = () => {}
  /** Call counts by operation. */
  readonly counts = new Map<string, number>()

  lock(): DirectoryLock {
    if (this.#isLocked) throw new Error('the disk is in use')
    this.#isLocked = true
    return {
      isHeld: () => this.#isLocked,
      release: () => {
        this.#isLocked = false
      },
    }
  }

  call(call: FileCall, done: (error: unknown, result: unknown) => void): void {
    setImmediate(() => {
      let result: unknown
      try {
        result = this.callSync(call)
      } catch (error) {
        done(error, undefined)
        return
      }
      done(null, result)
    })
  }

  callSync(call: FileCall): unknown {
    if (call.op !== 'writeThrough') return this.#run(call)
    const count = this.#run({ ...call, op: 'write' })
    this.#run({ op: 'syncData', file: call.file })
    return count
  }

  #run(call: DiskCall): unknown {
    const limit = this.fault(call)
    const isMutating = mutatingOps.has(call.op) && !(call.op === 'open' && call.mode !== 'create')
    if (isMutating) {
      if (this.callsUntilPowerCut <= 0) throw new PowerCut('simulated power loss')
      this.callsUntilPowerCut--
      this.onMutation(call)
    }
    this.counts.set(call.op, (this.counts.get(call.op) ?? 0) + 1)
    return this.#execute(call, limit)
  }

  /** Returns a copy of the disk as it would be after a power loss. */
  afterPowerCut(survives: Survival = () => false): WalDisk {
    const next = new WalDisk()
    const names = new Map(this.#durable.names)
    // Deleted files are not copied, for speed.
    const reachable = new Set<number | null>(names.values())
    for (const pending of this.pending)
      if (pending.kind === 'names') for (const [, inode] of pending.set) reachable.add(inode)
    const contents = new Map<number, Content>()
    for (const [inode, content] of this.#durable.contents)
      if (reachable.has(inode)) contents.set(inode, content.copy())
    for (const [index, pending] of this.pending.entries())
      applySurvivor(pending, survives(pending, index), names, contents)
    for (const inode of names.values()) if (!contents.has(inode)) contents.set(inode, new Content())
    next.#adopt({ names, contents }, this.#nextInode)
    return next
  }

  /** Returns a copy of the disk after a process crash, which loses no writes. */
  afterKill(): WalDisk {
    return this.afterPowerCut(() => true)
  }

  /** Returns a copy of the disk after a failed fsync on Linux: unsynced data stays readable but never becomes durable. */
  afterFailedSync(): WalDisk {
    const next = this.afterPowerCut()
    next.#visible = {
      names: new Map(this.#visible.names),
      contents: new Map([...this.#visible.contents].map(([inode, content]) => [inode, content.copy()])),
    }
    return next
  }

  /** Returns the visible files by base name. */
  files(): Map<string, Uint8Array> {
    return new Map(
      [...this.#visible.names].map(([path, inode]) => {
        const content = this.#contentOf(inode)
        return [path.slice(path.lastIndexOf('/') + 1), content.bytes.subarray(0, content.size)] as const
      }),
    )
  }

  /** Creates a disk on which `files` are durable. */
  static of(files: ReadonlyMap<string, Uint8Array>, directory = '/wal'): WalDisk {
    const disk = new WalDisk()
    const names = new Map<string, number>()
    const contents = new Map<number, Content>()
    let inode = 1
    for (const [name, bytes] of files) {
      names.set(`${directory}/${name}`, inode)
      contents.set(inode++, new Content(bytes.slice()))
    }
    disk.#adopt({ names, contents }, inode)
    return disk
  }

  #adopt(files: Files, nextInode: number): void {
    this.#durable = files
    this.#visible = {
      names: new Map(files.names),
      contents: new Map([...files.contents].map(([inode, content]) => [inode, content.copy()])),
    }
    this.#nextInode = nextInode
  }

  #execute(call: DiskCall, limit: number | undefined): unknown {
    switch (call.op) {
      case 'makeDirectory':
        return undefined
      case 'list':
        return [...this.#visible.names.keys()]
          .filter((path) => path.startsWith(`${call.path}/`))
          .map((path) => path.slice(call.path.length + 1))
      case 'readFile': {
        const content = this.#contentOf(this.#inodeOf(call.path))
        return content.bytes.slice(0, content.size)
      }
      case 'size':
        return this.#contentOf(this.#inodeOf(call.path)).size
      case 'links': {
        const inode = this.#handles.get(call.file)?.inode
        return [...this.#visible.names.values()].filter((other) => other === inode).length
      }
      case 'open':
        return this.#open(call.path, call.mode)
      case 'read': {
        const { bytes, size } = this.#fileOf(call.file)
        const part = bytes.subarray(call.position, Math.min(size, call.position + call.buffer.length))
        call.buffer.set(part)
        return part.length
      }
      case 'write':
        return this.#write(call.file, call.position, call.bytes.slice(0, limit ?? call.bytes.length))
      case 'truncate': {
        const { inode } = this.#handles.get(call.file) as { inode: number }
        this.#contentOf(inode).truncate(call.size)
        this.pending.push({ kind: 'size', inode, size: call.size })
        return undefined
      }
      case 'syncData':
      case 'sync':
        this.#sync((this.#handles.get(call.file) as { inode: number }).inode)
        return undefined
      case 'close':
        this.#handles.delete(call.file)
        return undefined
      case 'rename':
        this.#updateNames([
          [call.from, null],
          [call.to, this.#inodeOf(call.from)],
        ])
        return undefined
      case 'remove':
        this.#inodeOf(call.path)
        this.#updateNames([[call.path, null]])
        return undefined
      case 'syncDirectory':
        for (const { set } of this.#take('names'))
          for (const [path, inode] of set) setName(this.#durable.names, path, inode)
        return undefined
    }
  }

  #open(path: string, mode: 'create' | 'read' | 'dsync'): number {
    let inode: number
    if (mode !== 'create') inode = this.#inodeOf(path)
    else {
      inode = this.#nextInode++
      this.#visible.contents.set(inode, new Content())
      this.#updateNames([[path, inode]])
    }
    this.#handles.set(this.#nextHandle, { inode, path })
    return this.#nextHandle++
  }

  #write(file: number, position: number, bytes: Uint8Array): number {
    const { inode } = this.#handles.get(file) as { inode: number }
    this.#contentOf(inode).write(position, bytes)
    this.pending.push({ kind: 'write', inode, position, bytes })
    return bytes.length
  }

  #sync(inode: number): void {
    const content = this.#durable.contents.get(inode) ?? new Content()
    this.#durable.contents.set(inode, content)
    const kept: Pending[] = []
    for (const pending of this.pending) {
      if (pending.kind === 'names' || pending.inode !== inode) kept.push(pending)
      else if (pending.kind === 'write') content.write(pending.position, pending.bytes)
      else content.truncate(pending.size)
    }
    this.pending = kept
  }

  #updateNames(set: readonly (readonly [path: string, inode: number | null])[]): void {
    for (const [path, inode] of set) setName(this.#visible.names, path, inode)
    this.pending.push({ kind: 'names', set })
  }

  #take<Kind extends Pending['kind']>(kind: Kind): (Pending & { kind: Kind })[] {
    const taken = this.pending.filter((pending) => pending.kind === kind)
    this.pending = this.pending.filter((pending) => pending.kind !== kind)
    return taken as (Pending & { kind: Kind })[]
  }

  #inodeOf(path: string): number {
    const inode = this.#visible.names.get(path)
    if (inode === undefined) throw systemError('ENOENT')
    return inode
  }

  #contentOf(inode: number): Content {
    return this.#visible.contents.get(inode) as Content
  }

  #fileOf(file: number): Content {
    return this.#contentOf((this.#handles.get(file) as { inode: number }).inode)
  }
}

function setName(names: Map<string, number>, path: string, inode: number | null): void {
  if (inode === null) names.delete(path)
  else names.set(path, inode)
}

function applySurvivor(
  pending: Pending,
  survival: boolean | ((sector: number) => boolean),
  names: Map<string, number>,
  contents: Map<number, Content>,
): void {
  if (survival === false) return
  if (pending.kind === 'names') {
    for (const [path, inode] of pending.set) setName(names, path, inode)
    return
  }
  const content = contents.get(pending.inode) ?? new Content()
  contents.set(pending.inode, content)
  if (pending.kind === 'size') return content.truncate(pending.size)
  if (survival === true) return content.write(pending.position, pending.bytes)
  for (const [sector, from, to] of sectorsOf(pending)) {
    // The file size may be persisted without the data, which leaves zeros.
    if (survival(sector)) content.write(pending.position + from, pending.bytes.subarray(from, to))
    else if (pending.position + to > content.size) content.write(pending.position + to, new Uint8Array())
  }
}

/** Splits a write at sector boundaries into `[sector, start, end]`, relative to the write. */
export function sectorsOf({ position, bytes }: Pending & { kind: 'write' }): [number, number, number][] {
  const parts: [number, number, number][] = []
  for (let from = 0; from < bytes.length;) {
    const to = Math.min(
      bytes.length,
      (Math.floor((position + from) / sectorSize) + 1) * sectorSize - position,
    )
    parts.push([parts.length, from, to])
    from = to
  }
  return parts
}
