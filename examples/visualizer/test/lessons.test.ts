import { describe, expect, test } from 'vitest'
import { lessons } from '../lessons/index.ts'
import { runLesson } from '../lessons/lesson.ts'

describe('lesson catalog', () => {
  test('has eight lessons with unique names', () => {
    expect(new Set(lessons.map(({ name }) => name)).size).toBe(8)
  })

  test.each(lessons.map((lesson) => [lesson.name, lesson] as const))(
    '%s triggers every step in order and reaches its expected state',
    (_, lesson) => {
      const { pauseTimes, trace } = runLesson(lesson)
      const missing = lesson.steps[pauseTimes.length]?.title ?? null
      expect(missing).toBeNull()
      expect([...pauseTimes].sort((a, b) => a - b)).toEqual(pauseTimes)
      const refused = trace.records.filter((record) => record.type === 'action' && record.refused !== null)
      expect(refused).toEqual([])
      const end = trace.view(Infinity)
      expect(end.violation).toBeNull()
      expect(lesson.checkFinalState(end)).toBe(true)
    },
  )
})
