/**
 * Must be called before `element` is hidden or removed. If the focus is in it, moves the focus to the control
 * that continues the run or the lesson, because a further press of that control discards nothing.
 */
export function moveFocusOutOf(element: Element): void {
  if (!element.contains(document.activeElement)) return
  const controls = [...document.querySelectorAll<HTMLElement>('#play, #continue')]
  controls.find((control) => control.checkVisibility())?.focus()
}
