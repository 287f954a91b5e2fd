/** Button icons. */

import { s } from './dom.ts'

const paths: Readonly<Record<string, string>> = {
  play: 'M5 3.5v11l9 -5.5z',
  pause: 'M4.5 3.5h3v11h-3zM10.5 3.5h3v11h-3z',
  step: 'M4 3.5v11l7 -5.5zM12.5 3.5h2v11h-2z',
  back: 'M14 3.5v11l-7 -5.5zM3.5 3.5h2v11h-2z',
  skip: 'M2.5 4v10l6 -5zM9 4v10l6 -5z',
  lasso: 'M9 3c4 0 6.5 1.8 6.5 4.2S13 11.5 9 11.5 2.500 9.600 2.500 7.200 5 3 9 3zM6 11l-1.500 4',
  heal: 'M7 9h4M7 9a2.300 2.300 0 1 1 -4.600 0a2.300 2.300 0 1 1 4.600 0M15.600 9a2.300 2.300 0 1 1 -4.600 0a2.300 2.300 0 1 1 4.600 0',
  swap: 'M3 6.500h10l-2.500 -2.500M15 11.500h-10l2.500 2.500',
  add: 'M9 5.500v7M5.500 9h7M9 2a7 7 0 1 1 0 14a7 7 0 1 1 0 -14',
  link: 'M7 11l4 -4M8 5.500l1.500 -1.500a3 3 0 0 1 4.500 4.500l-1.500 1.500M10 12.500l-1.500 1.500a3 3 0 0 1 -4.500 -4.500l1.500 -1.500',
  theme: 'M9 2.500a6.500 6.500 0 1 0 0 13zM9 2.500a6.500 6.500 0 0 1 0 13',
  help: 'M6.500 7a2.500 2.500 0 1 1 3.600 2.200c-.8.4 -1.100.9 -1.100 1.800M9 13.600v.4',
}

const outlined = new Set(['lasso', 'swap', 'heal', 'add', 'link', 'help'])

export function icon(name: string): SVGElement {
  const isOutlined = outlined.has(name)
  return s(
    'svg',
    { viewBox: '0 0 18 18', width: 17, height: 17, 'aria-hidden': 'true' },
    s('path', {
      d: paths[name] ?? '',
      fill: isOutlined ? 'none' : 'currentColor',
      stroke: isOutlined || name === 'theme' ? 'currentColor' : 'none',
      'stroke-width': 1.6,
      'stroke-linecap': 'round',
      'stroke-linejoin': 'round',
      ...(name === 'theme' ? { 'fill-rule': 'evenodd' } : {}),
    }),
  )
}
