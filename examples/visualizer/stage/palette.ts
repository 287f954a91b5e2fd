/** Reads the theme's CSS custom properties for use on a canvas. */

const names = [
  '--text',
  '--text-2',
  '--text-3',
  '--line',
  '--background',
  '--surface',
  '--warn',
  '--warn-background',
  '--follower',
  '--candidate',
  '--leader',
  '--msg-vote',
  '--msg-append',
  '--msg-heartbeat',
  '--msg-snap',
  '--msg-read',
  '--msg-other',
  '--term-0',
  '--term-1',
  '--term-2',
  '--term-3',
  '--term-4',
  '--term-5',
  '--term-text',
  '--font',
] as const

export type Color = (typeof names)[number]
export type Palette = Readonly<Record<Color, string>>

export function readPalette(): Palette {
  const style = getComputedStyle(document.documentElement)
  return Object.fromEntries(names.map((name) => [name, style.getPropertyValue(name).trim()])) as Palette
}

/** Cycles through six hues of equal lightness. */
export function termColor(term: number): Color {
  return `--term-${term % 6}` as Color
}
