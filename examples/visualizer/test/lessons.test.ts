import { describe, expect, test } from 'vitest'
import { lessons } from '../lessons/all.ts'
import { momentsOf } from '../lessons/lesson.ts'

describe('the lessons', () => {
  test('are eight, each with a name of its own', () => {
    expect(new Set(lessons.map(({ name }) => name)).size).toBe(8)
  })

  test.each(lessons.map((lesson) => [lesson.name, lesson] as const))(
    '%s: every step comes, and in the end it is as it says',
    (_, lesson) => {
      const { moments, trace } = momentsOf(lesson)
      const missing = lesson.steps[moments.length]?.title ?? null
      expect(missing).toBeNull()
      expect([...moments].sort((a, b) => a - b)).toEqual(moments)
      const refused = trace.facts.filter((fact) => fact.what === 'acted' && fact.refused !== null)
      expect(refused).toEqual([])
      const end = trace.view(Infinity)
      expect(end.breach).toBeNull()
      expect(lesson.ends(end)).toBe(true)
    },
  )
})
