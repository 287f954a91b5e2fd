/** Minimal DOM helpers. */

type Child = Node | string | null
type Props = Readonly<Record<string, string | number | boolean | null | ((event: never) => void)>>

/**
 * Creates an HTML element. Function props such as `onclick` become listeners; `null` and `false` are omitted.
 */
export function h(tag: string, props: Props = {}, ...children: Child[]): HTMLElement {
  const element = document.createElement(tag)
  populate(element, props, children)
  return element
}

const svgNamespace = 'http://www.w3.org/2000/svg'

/** Creates an SVG element. See {@link h}. */
export function s(tag: string, props: Props = {}, ...children: Child[]): SVGElement {
  const element = document.createElementNS(svgNamespace, tag)
  populate(element, props, children)
  return element
}

/** Sets an attribute only if it changed, to avoid a layout. */
export function setAttr(element: Element, name: string, value: string | number): void {
  const text = String(value)
  if (element.getAttribute(name) !== text) element.setAttribute(name, text)
}

/** Sets the text only if it changed. */
export function setText(element: Element, text: string): void {
  if (element.textContent !== text) element.textContent = text
}

function populate(element: Element, props: Props, children: readonly Child[]): void {
  for (const [name, value] of Object.entries(props)) {
    if (value === null || value === false) continue
    if (typeof value === 'function') element.addEventListener(name.slice(2), value as EventListener)
    else element.setAttribute(name, value === true ? '' : String(value))
  }
  for (const child of children) if (child !== null) element.append(child)
}

export function byId(id: string): HTMLElement {
  const element = document.getElementById(id)
  if (element === null) throw new Error(`Element #${id} not found`)
  return element
}

const renderedInputs = new WeakMap<Element, readonly unknown[]>()

/**
 * Replaces the children of `element`, unless `inputs` are identical to those of the last call. Returns
 * whether it did. The focus moves to the new control with the same `data-key`, or else in the same position.
 */
export function render(
  element: Element,
  inputs: readonly unknown[],
  children: () => readonly Child[],
): boolean {
  const before = renderedInputs.get(element)
  if (before?.length === inputs.length && inputs.every((input, index) => input === before[index]))
    return false
  renderedInputs.set(element, inputs)

  const focused = controlsOf(element).findIndex((control) => control === document.activeElement)
  const key = document.activeElement?.getAttribute('data-key')
  element.replaceChildren(...children().filter((child) => child !== null))
  if (focused >= 0) {
    const controls = controlsOf(element)
    const successor =
      controls.find(({ dataset }) => dataset['key'] === key) ?? controls[focused] ?? controls.at(-1)
    successor?.focus({ preventScroll: true })
  }
  return true
}

function controlsOf(element: Element): HTMLElement[] {
  return [...element.querySelectorAll<HTMLElement>('button, input')]
}

/**
 * Creates a button that ignores the second click of a double click. The first click can put another button
 * in its place, such as Restart after Crash.
 */
export function actionButton(
  label: string,
  props: Props,
  onClick: (button: HTMLElement) => void,
): HTMLElement {
  const button = h('button', { ...props, 'data-key': label }, label)
  button.addEventListener('click', ({ detail }) => {
    if (detail <= 1) onClick(button)
  })
  return button
}
