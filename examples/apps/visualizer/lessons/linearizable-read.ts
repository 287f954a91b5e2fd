import type { MsgHeartbeat } from 'quorate-raft'
import { faultFreeConfig } from '../../../../tools/sim/core/index.ts'
import { client, happened, inFlight, logEnds, reaches, role, value } from './checks.ts'
import { heal, lost, read, received, recorded, separate, traced, write } from './cues.ts'
import type { Lesson } from './lesson.ts'

const base = faultFreeConfig(5)
const isForRead = ({ context }: MsgHeartbeat): boolean => context !== null

export const linearizableRead: Lesson = {
  name: 'linearizable-read',
  title: 'Linearizable reads',
  summary: 'A leader may have been replaced without knowing it, so it checks before it answers.',
  section: '§8, thesis §6.4',
  // Without the quorum check, the isolated leader does not step down before the lesson has shown its read.
  config: { ...base, voters: 3, raft: { ...base.raft, checkQuorum: false } },
  steps: [
    {
      cues: [2000, write(1), 300],
      reveals: ['values', 'roles', 'terms', 'client'],
      caption: [
        ['The client has written x=1.', client('set x=1', 'OK'), value([1, 2, 3], 1)],
        'A read is *linearizable* if it reflects every write that completed before it began.',
      ],
    },
    {
      cues: [read(2), 40],
      caption: [
        [
          'The client asks for x. Before it answers, the leader asks the followers whether it still leads.',
          inFlight('MsgHeartbeat', 2, [1, 3], isForRead),
          client('read x', 'waiting'),
        ],
      ],
    },
    {
      cues: [recorded('responded'), 10],
      caption: [
        [
          'A majority agrees, so no newer leader exists, and n2 returns x=1. The read needed no log entry.',
          client('read x', 'x=1'),
          happened(received('MsgHeartbeatResp', 2)),
          logEnds(2, 3, 1),
        ],
      ],
    },
    {
      cues: [100, separate(2), traced('leaderElected'), 100, write(2), 200],
      caption: [
        [
          'A partition cuts off n2. The others elect a leader and commit x=2,',
          value([1, 3], 2),
          reaches(2, 2),
          client('set x=2', 'OK'),
        ],
        ['but n2 still has x=1.', value(2, 1), role(2, 'leader', 1)],
      ],
    },
    {
      cues: [read(2), 200],
      caption: [
        [
          'The client asks n2 again. Answering x=1 would be wrong. n2 cannot reach a majority, so the read waits.',
          client('read x', 'waiting'),
          value(2, 1),
          happened(lost('MsgHeartbeat', 2)),
        ],
      ],
    },
    {
      cues: [heal, recorded('responded'), 10],
      caption: [
        [
          'The network is repaired, and n2 learns of term 2. The client gets an error instead of an old value.',
          client('read x', 'failed'),
          role(2, 'follower', 2),
        ],
      ],
    },
    {
      cues: [30, read(1), recorded('responded'), 10],
      caption: [
        [
          'The client retries at the new leader, n1, which checks with a majority and returns x=2.',
          client('read x', 'x=2'),
          role(1, 'leader', 2),
          happened(received('MsgHeartbeatResp', 1)),
        ],
      ],
    },
  ],
}
