/** Button icons. */

import { h, s } from './dom.ts'

const paths: Readonly<Record<string, string>> = {
  play: 'M5 3.5v11l9 -5.5z',
  pause: 'M4.5 3.5h3v11h-3zM10.5 3.5h3v11h-3z',
  step: 'M4 3.5v11l7 -5.5zM12.5 3.5h2v11h-2z',
  link: 'M7 11l4 -4M8 5.5l1.5 -1.5a3 3 0 0 1 4.5 4.5l-1.5 1.5M10 12.5l-1.5 1.5a3 3 0 0 1 -4.5 -4.5l1.5 -1.5',
  theme: 'M15 10.5A6.3 6.3 0 1 1 7.5 3a5.4 5.4 0 0 0 7.5 7.5z',
  help: 'M6.5 7a2.5 2.5 0 1 1 3.6 2.2c-.8.4 -1.1.9 -1.1 1.8M9 13.6v.4',
}

const outlined = new Set(['link', 'theme', 'help'])

export function iconButton(name: string, title: string, onclick: () => void): HTMLElement {
  return h('button', { class: 'icon', title, 'aria-label': title, onclick }, icon(name))
}

export function icon(name: string): SVGElement {
  const isOutlined = outlined.has(name)
  return s(
    'svg',
    { viewBox: '0 0 18 18', width: 17, height: 17, 'aria-hidden': 'true' },
    s('path', {
      d: paths[name] ?? '',
      fill: isOutlined ? 'none' : 'currentColor',
      stroke: isOutlined ? 'currentColor' : 'none',
      'stroke-width': 1.6,
      'stroke-linecap': 'round',
      'stroke-linejoin': 'round',
    }),
  )
}
