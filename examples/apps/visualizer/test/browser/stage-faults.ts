/**
 * Lists what cannot be read on the stage and in the logs: a label that covers a role, another label, the
 * caption, the note or a button, a highlight that covers another label, a client's path that leaves the
 * stage, and a membership change that its cell cuts off. It runs in the page.
 */
export function findStageFaults(): string[] {
  const shown = (selector: string): Element[] =>
    [...document.querySelectorAll(selector)].filter((part) => part.getBoundingClientRect().width > 0)
  const exceeds = (inner: DOMRect, outer: DOMRect): boolean =>
    Math.max(
      outer.left - inner.left,
      inner.right - outer.right,
      outer.top - inner.top,
      inner.bottom - outer.bottom,
    ) > 2
  const faults: string[] = []

  const labels = shown('.pill rect:not(.glow)').map((rect) => ({
    text: rect.parentElement!.textContent,
    box: rect.getBoundingClientRect(),
  }))
  for (const [index, { text, box: a }] of labels.entries()) {
    for (const { text: other, box: b } of labels.slice(index + 1)) {
      const overlap = Math.min(a.right - b.left, b.right - a.left, a.bottom - b.top, b.bottom - a.top)
      if (overlap > 4) faults.push(`"${text}" overlaps "${other}"`)
    }
  }

  // A highlight is a stroke around its label. It may cover the padding of another label, but not its text.
  for (const glow of shown('.message .glow') as SVGRectElement[]) {
    const b = glow.getBoundingClientRect()
    const spread = (parseFloat(getComputedStyle(glow).strokeWidth) * glow.getScreenCTM()!.a) / 2
    for (const { text, box: a } of labels.filter(({ box }) => box.x !== b.x || box.y !== b.y)) {
      const overlap = Math.min(a.right - b.left, b.right - a.left, a.bottom - b.top, b.bottom - a.top)
      if (overlap + spread > 0.28 * a.height) faults.push(`a highlight covers "${text}"`)
    }
  }

  const caption = document.createRange()
  caption.selectNodeContents(document.getElementById('caption')!)
  for (const { text, box: a } of labels) {
    const b = caption.getBoundingClientRect()
    const overlap = Math.min(a.right - b.left, b.right - a.left, a.bottom - b.top, b.bottom - a.top)
    if (overlap > 2) faults.push(`"${text}" covers the caption`)
  }

  for (const note of shown('#backdrop .note, #tools button')) {
    const b = note.getBoundingClientRect()
    for (const { text, box: a } of labels) {
      const overlap = Math.min(a.right - b.left, b.right - a.left, a.bottom - b.top, b.bottom - a.top)
      if (overlap > 4) faults.push(`"${text}" covers "${note.textContent}"`)
    }
  }

  const stage = document.getElementById('stage')!.getBoundingClientRect()
  if (shown('.request-path').some((path) => exceeds(path.getBoundingClientRect(), stage)))
    faults.push('the path of a request leaves the stage')

  for (const label of shown('.entry b').filter(({ textContent }) => /n\d/.test(textContent))) {
    const range = document.createRange()
    range.selectNodeContents(label)
    const isCutOff =
      label.scrollWidth > label.clientWidth ||
      exceeds(range.getBoundingClientRect(), label.closest('td')!.getBoundingClientRect())
    if (isCutOff) faults.push(`"${label.textContent}" is cut off`)
  }
  return faults
}

/** Lists the labels of the logs, the timeline and the header that exceed their place. It runs in the page. */
export function findClippedLabels(): string[] {
  const places = {
    '.entry b': '.entry',
    '.timeline small': '.timeline',
    '.timeline b > span': 'b',
    '#bar > *': '#bar',
  }
  return Object.entries(places).flatMap(([selector, place]) =>
    [...document.querySelectorAll(selector)].flatMap((label) => {
      const [inner, outer] = [label.getBoundingClientRect(), label.closest(place)!.getBoundingClientRect()]
      const isClipped = inner.right > outer.right + 1 || inner.height > outer.height + 1
      return isClipped && inner.width > 0 ? [`${selector}: ${label.textContent}`] : []
    }),
  )
}
