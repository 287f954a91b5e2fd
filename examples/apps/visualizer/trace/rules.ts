import type { SwitchableRule } from '../../../../tools/sim/core/index.ts'

export const ruleLabels: Readonly<Record<SwitchableRule, string>> = {
  'one-vote': 'A node votes once per term',
  'up-to-date': 'Vote only for an up-to-date log',
  'current-term': 'Count copies only for the current term',
  'step-down': 'A leader without a majority steps down',
}
