/** Lessons about membership and reads. */

import { encodeKey } from '../session/key-codec.ts'
import { actionTaken, type Lesson, scenario, step, submit, traced } from './lesson.ts'

export const joint: Lesson = {
  name: 'joint-consensus',
  title: 'Joint consensus',
  intro:
    'If the old and new configurations could each form a majority alone, there could be two leaders. During a joint change, every decision needs both majorities.',
  section: '§6, thesis §4.3',
  recording: scenario(6, { voters: 3 }, [
    [1.8, { kind: 'change', changes: [{ type: 'AddLearnerNode', nodeId: 4 }], transition: 'auto' }],
    [2.3, { kind: 'change', changes: [{ type: 'AddLearnerNode', nodeId: 5 }], transition: 'auto' }],
    [
      2.9,
      {
        kind: 'change',
        changes: [
          { type: 'AddNode', nodeId: 4 },
          { type: 'AddNode', nodeId: 5 },
          { type: 'RemoveNode', nodeId: 1 },
        ],
        transition: 'explicit',
      },
    ],
    [3.6, submit('j=1')],
    [4.2, { kind: 'change', changes: [], transition: 'auto' }],
  ]),
  steps: [
    step(
      'New nodes join as learners',
      'A learner (dotted ring) receives the log but is not part of the quorum, so commits do not wait for it to catch up.',
      (record) => record.type === 'configured' && record.confState.learners.length === 1,
      60,
    ),
    step(
      'Entering the joint configuration',
      'One entry promotes n4 and n5 and removes n1. Elections and commits now need a majority of the old voters (dashed outline) and of the new voters (solid outline).',
      (record) => record.type === 'configured' && record.confState.votersOutgoing.length > 0,
      40,
    ),
    step(
      'Both majorities agree',
      'This command commits once it is stored on two of n1, n2, n3 and on three of n2, n3, n4, n5.',
      actionTaken('submit'),
      90,
    ),
    step(
      'Leaving the joint configuration',
      'A second entry completes the change. Only the new voters count now, and n1 is no longer a member.',
      (record) =>
        record.type === 'configured' &&
        record.confState.votersOutgoing.length === 0 &&
        record.confState.voters.includes(5),
      60,
    ),
  ],
  checkFinalState: ({ config }) => config.voters.join() === '2,3,4,5' && config.votersOutgoing.length === 0,
}

const key = encodeKey('x') ?? 0

export const read: Lesson = {
  name: 'linearizable-read',
  title: 'Linearizable reads',
  intro:
    'A leader may have been deposed without knowing it. Before serving a read, it confirms its leadership with a majority.',
  section: '§8, thesis §6.4',
  recording: scenario(5, { voters: 3 }, [
    [2, submit('x=1')],
    [2.6, { kind: 'read', node: 'leader', key }],
    [3.1, { kind: 'partition', groups: [[2]] }],
    [3.15, { kind: 'read', node: 2, key }],
    [5.6, { kind: 'heal' }],
  ]),
  steps: [
    step(
      'A client writes',
      'x=1 is committed.',
      (record) => record.type === 'responded' && record.request === 'submit',
      2,
    ),
    step(
      'The leader confirms its leadership',
      'The leader records its commit index and sends a round of heartbeats (blue diamonds). The read adds nothing to the log.',
      (record) =>
        record.type === 'sent' && record.message.type === 'MsgHeartbeat' && record.message.context !== null,
      18,
    ),
    step(
      'The read completes',
      'A majority has responded, so no newer leader existed when the read arrived. The recorded index has been applied, so the result is linearizable.',
      (record) =>
        record.type === 'responded' && record.request === 'read' && record.response.status === 'done',
      2,
    ),
    step(
      'The leader is isolated',
      'n2 still considers itself the leader, but the other nodes can elect a new one and commit writes.',
      actionTaken('partition'),
      60,
    ),
    step(
      'A second read cannot be confirmed',
      'The heartbeats from n2 are lost, so the read waits until n2 steps down. Reading its local state could have returned a stale value.',
      traced('steppedDown', 2),
      0,
    ),
    step(
      'The read fails',
      'The client gets an error and can retry on another node.',
      (record) =>
        record.type === 'responded' && record.request === 'read' && record.response.status === 'lost',
      10,
    ),
  ],
  checkFinalState: (view) => view.violation === null,
}
