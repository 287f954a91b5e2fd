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
 * whether it did. The focus moves to the new control with the same `data-key`. Without one, it moves
 * to `element`, because the user's next key was not meant for another control.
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

  const key = element.querySelector<HTMLElement>('[data-key]:focus')?.dataset['key']
  element.replaceChildren(...children().filter((child) => child !== null))
  if (key !== undefined && element instanceof HTMLElement) {
    const successor = element.querySelector<HTMLElement>(`[data-key="${CSS.escape(key)}"]`)
    if (successor === null) element.tabIndex = -1
    const focused = successor ?? element
    focused.focus({ preventScroll: true })
  }
  return true
}

/** Creates a button for {@link render}. It passes the focus on to the next button with the same `key`. */
export function actionButton(
  label: string,
  props: { readonly key: string; readonly title?: string },
  onClick: (button: HTMLElement) => void,
): HTMLElement {
  const button = h('button', { title: props.title ?? null, 'data-key': props.key }, label)
  button.addEventListener('click', () => onClick(button))
  return button
}
