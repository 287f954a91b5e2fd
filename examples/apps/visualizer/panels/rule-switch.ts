/** The switches for rules of Raft. */

import { isInitiallyEnabled, type SwitchableRule } from '../../../../tools/sim/core/index.ts'
import type { App, Frame } from '../app.ts'
import { ruleLabels } from '../trace/rules.ts'
import { h } from './dom.ts'

/** Returns whether the nodes follow a rule at the displayed time. */
export function isRuleEnabled(rule: SwitchableRule, { source, view }: Frame): boolean {
  if (source.kind === 'live') return true
  return view.switchedRules[rule] ?? isInitiallyEnabled(rule, source.recording.config)
}

export function ruleSwitch(
  rule: SwitchableRule,
  isEnabled: boolean,
  onChange: (input: HTMLInputElement) => void,
): HTMLElement {
  const input = h('input', { type: 'checkbox', role: 'switch', checked: isEnabled, 'data-key': rule })
  input.addEventListener('change', () => onChange(input as HTMLInputElement))
  return h('label', { class: 'rule' }, input, ruleLabels[rule])
}

/** Returns a switch for free play. It is an action like any other, so the past stays as it is. */
export function actionSwitch(app: App, rule: SwitchableRule, isEnabled: boolean): HTMLElement {
  return ruleSwitch(rule, isEnabled, (input) => {
    const isAccepted = app.act({ kind: 'rule', rule, isEnabled: input.checked }, input)
    if (!isAccepted) input.checked = isEnabled
  })
}
