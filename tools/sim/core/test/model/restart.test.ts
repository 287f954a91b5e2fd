import { describe, expect, test } from 'vitest'
import { add, app, appended, change, entry, noOp, violationOf, ModelHarness, snap } from './harness.ts'

describe('persistence and restarts (figure 2, §5.5)', () => {
  test('allows a restart with the durable state', () => {
    const h = new ModelHarness()
    h.commit()
    h.crash(2)
    expect(violationOf(() => h.start(2))).toBeNull()
  })

  test('rejects a restart that loses a vote', () => {
    const h = new ModelHarness()
    h.campaign(1, 1)
    h.crash(1)
    h.write(1, { term: 1, vote: null, commit: 1 })
    expect(violationOf(() => h.start(1))).toMatch(/has forgotten in term 1 that it voted for 1/)
  })

  test('rejects persisting an earlier term', () => {
    const h = new ModelHarness()
    h.campaign(1, 2)
    h.write(1, { term: 1, vote: 1, commit: 1 })
    expect(violationOf(() => h.sync(1))).toMatch(/writes term 1 and vote 1 over term 2/)
  })

  test('rejects a restart with a vote that was never cast', () => {
    const h = new ModelHarness()
    h.campaign(1, 1)
    h.crash(1)
    h.write(1, { term: 1, vote: 3, commit: 1 })
    expect(violationOf(() => h.start(1))).toMatch(/node 1 has forgotten|never cast/)
  })

  test('rejects a restart with an entry that was never appended', () => {
    const h = new ModelHarness()
    h.commit()
    h.crash(2)
    h.write(2, null, [entry(3, 2)])
    expect(violationOf(() => h.start(2))).toMatch(/with last entry 2\/3/)
  })

  test('rejects persisting an entry that was never appended', () => {
    const h = new ModelHarness()
    h.elect()
    h.emit(1, appended(2, entry(3, 2)))
    h.write(1, null, [entry(3, 2), entry(4, 2)])
    expect(violationOf(() => h.sync(1))).toMatch(/persists last entry 2\/4/)
  })

  test('rejects campaigning in the same term after a restart (§5.2)', () => {
    const h = new ModelHarness({ voters: [1] })
    h.campaign(1, 1)
    h.emit(1, { type: 'roleChanged', term: 1, from: 'candidate', to: 'leader' })
    h.crash(1)
    h.start(1)
    expect(
      violationOf(() => h.emit(1, { type: 'roleChanged', term: 1, from: 'follower', to: 'candidate' })),
    ).toMatch(/without a new term/)
  })

  test('rejects compaction beyond the snapshot (§7)', () => {
    const h = new ModelHarness()
    h.commit()
    h.disk(1).write({ kind: 'compact', index: 2 })
    expect(violationOf(() => h.sync(1))).toMatch(/its snapshot is at 1/)
  })

  test('requires the configuration at the applied index after a restart', () => {
    const h = new ModelHarness()
    h.crash(1)
    expect(violationOf(() => h.start(1, { ...h.config, voters: [1, 2] }))).toMatch(/the configuration at 1/)
  })
})

describe('applying entries (figure 3, thesis §4.3)', () => {
  test('allows only committed entries, once and in order', () => {
    const h = new ModelHarness()
    h.commit()
    expect(violationOf(() => h.apply(2, noOp(2, 2)))).toMatch(/1 is committed/)
    expect(violationOf(() => h.apply(1, noOp(2, 2)))).toBeNull()
    expect(violationOf(() => h.apply(1, noOp(2, 2)))).toMatch(/has applied 2/)
  })

  test('verifies the result of a membership change', () => {
    const prepare = (voters: readonly number[]): (() => void) => {
      const h = new ModelHarness()
      h.commit()
      const addNode = change(3, 2, add(4))
      h.emit(1, appended(2, addNode))
      h.persist(1, [addNode])
      h.receive(h.replicate(app([1, 2], 2, [2, 2], [addNode])), {
        type: 'committed',
        term: 2,
        from: 2,
        to: 3,
      })
      const confState = { ...h.config, voters }
      return () => {
        h.emit(1, { type: 'configChanged', term: 2, confState })
        h.apply(1, noOp(2, 2))
        h.apply(1, addNode, confState)
      }
    }
    expect(violationOf(prepare([1, 2, 3, 4]))).toBeNull()
    expect(violationOf(prepare([1, 2, 3, 5]))).toMatch(/yields \[1 2 3 4\]/)
  })

  test('rejects a new configuration without a committed change (thesis §4.1)', () => {
    const h = new ModelHarness()
    h.commit()
    const confState = { ...h.config, voters: [1, 2, 3, 4] }
    expect(violationOf(() => h.emit(1, { type: 'configChanged', term: 2, confState }))).toMatch(
      /no committed change/,
    )
  })

  test('rejects a campaign while a committed change is unapplied (docs/internals/adr/0004)', () => {
    const h = new ModelHarness()
    h.commit()
    const addNode = change(3, 2, add(4))
    h.emit(1, appended(2, addNode))
    h.persist(1, [addNode])
    h.receive(h.replicate(app([1, 2], 2, [2, 2], [addNode])), { type: 'committed', term: 2, from: 2, to: 3 })
    const commitNotice = app([1, 2], 2, [3, 2], [], 3)
    h.send(commitNotice)
    h.receive(commitNotice, { type: 'committed', term: 2, from: 1, to: 3 })
    expect(violationOf(() => h.campaign(2, 3))).toMatch(/change at 3 is not applied/)
  })
})

describe('snapshots (§7)', () => {
  const prepare = (): { h: ModelHarness; install: (index: number) => void } => {
    const h = new ModelHarness()
    h.commit()
    const message = snap(1, 3, 2, { index: 2, term: 2, confState: h.config, data: new Uint8Array() })
    h.send(message)
    const { confState } = message.snapshot
    return {
      h,
      install: (index) => {
        h.receive(
          message,
          ...h.termChangeEvents(3, 2),
          { type: 'configChanged', term: 2, confState },
          { type: 'snapshotRestored', term: 2, index },
        )
      },
    }
  }

  test('allows installing only a snapshot that was received', () => {
    const { h, install } = prepare()
    expect(violationOf(() => install(2))).toBeNull()
    expect(violationOf(() => h.model.restored(3, 2, h.config))).toBeNull()
    expect(violationOf(() => prepare().install(5))).toMatch(/has not received/)
  })

  test('rejects a snapshot at or below the commit index', () => {
    const { install } = prepare()
    install(2)
    expect(violationOf(() => install(2))).toMatch(/2 is committed/)
  })

  test('rejects a snapshot whose last entry is already in the log', () => {
    const { h, install } = prepare()
    h.replicate(app([1, 3], 2, [1, 1], [noOp(2, 2)]))
    expect(violationOf(() => install(2))).toMatch(/holds 2\/2/)
  })

  test('rejects a campaign while a snapshot is pending', () => {
    const { h, install } = prepare()
    install(2)
    expect(violationOf(() => h.campaign(3, 3))).toMatch(/snapshot 2 is not installed/)
  })

  test('requires a local snapshot to be at the applied index', () => {
    const { h } = prepare()
    h.apply(1, noOp(2, 2))
    expect(violationOf(() => h.model.snapshotted(1, 2, h.config))).toBeNull()
    expect(violationOf(() => h.model.snapshotted(1, 3, h.config))).toMatch(/has applied 2/)
  })
})
