/** Adds the links between the pages and the API reference, which neither Markdown files nor editors could resolve. */

import { type CommentDisplayPart, type ProjectReflection, type Reflection, ReflectionKind } from 'typedoc'
import type { Page } from './pages.ts'

export function addApiLinks(project: ProjectReflection, pages: readonly Page[]): void {
  const targets = new Map<string, Reflection>(pages.map((page) => [page.path, page]))
  for (const member of (project.children ?? []).flatMap((module) => module.children ?? [])) {
    // A type with a plain name, such as `Entry`, may mean something else on a page.
    const isDistinct = member.kindOf(ReflectionKind.Function) || /[a-z][A-Z]/.test(member.name)
    if (isDistinct && !targets.has(member.name)) targets.set(member.name, member)
  }
  for (const page of pages) page.content = linkExports(page.content, targets)
  for (const { comment } of Object.values(project.reflections)) {
    if (comment === undefined) continue
    comment.summary = linkPagesAndErrors(comment.summary, targets)
    for (const tag of comment.blockTags) tag.content = linkPagesAndErrors(tag.content, targets)
  }
}

/** Links the first mention of each export on a page, such as `openNode`. */
function linkExports(
  parts: CommentDisplayPart[],
  targets: ReadonlyMap<string, Reflection>,
): CommentDisplayPart[] {
  const linked = new Set<Reflection>()
  let line = ''
  return parts.map((part) => {
    const target = part.kind === 'code' ? targets.get(part.text.slice(1, -1)) : undefined
    const isInHeadingOrLink = /^#|\[[^\]]*$/.test(line)
    line = (line + part.text).split('\n').at(-1) ?? ''
    if (target === undefined || target.isDocument() || isInHeadingOrLink || linked.has(target)) return part
    linked.add(target)
    return { kind: 'inline-tag', tag: '@linkcode', text: target.name, target }
  })
}

/** Links the paths of pages and the names of error classes in a doc comment. */
function linkPagesAndErrors(
  parts: CommentDisplayPart[],
  targets: ReadonlyMap<string, Reflection>,
): CommentDisplayPart[] {
  return parts.flatMap((part) => {
    if (part.kind !== 'text') return part
    return part.text.split(/(docs\/[\w/-]+\.md|\b[A-Z]\w+Error\b)/).map((text): CommentDisplayPart => {
      const target = targets.get(text)
      return target ? { kind: 'inline-tag', tag: '@link', text: target.name, target } : { kind: 'text', text }
    })
  })
}
