/** Adapts the default theme of TypeDoc: the URLs of the pages, the sidebar and the search index. */

import {
  type Application,
  DefaultTheme,
  DocumentReflection,
  IndexEvent,
  KindRouter,
  type NavigationElement,
  PageEvent,
  type ProjectReflection,
  type Reflection,
  ReflectionKind,
  type RouterTarget,
  Slugger,
} from 'typedoc'
import { contents } from './contents.ts'
import { Page } from './pages.ts'

/** The text under one heading of a page. It exists only in the search index. */
class Section extends DocumentReflection {
  readonly anchor: string

  constructor(page: Page, heading: string, anchor: string, text: string) {
    super(heading, page, [{ kind: 'text', text }], {})
    this.anchor = anchor
  }
}

class SiteRouter extends KindRouter {
  protected override getIdealBaseName(reflection: Reflection): string {
    if (!(reflection instanceof Page)) return super.getIdealBaseName(reflection)
    if (reflection.isSource) return `source/${reflection.path}`
    return reflection.path
      .replace(/^docs\//, '')
      .replace(/README\.md$/, 'index')
      .replace(/\.md$/, '')
      .toLowerCase()
  }

  override getFullUrl(target: RouterTarget): string {
    if (target instanceof Section) return `${super.getFullUrl(target.parent as Page)}#${target.anchor}`
    return super.getFullUrl(target)
  }
}

class SiteTheme extends DefaultTheme {
  override buildNavigation(project: ProjectReflection): NavigationElement[] {
    const pages = (project.documents ?? []).filter((page) => page instanceof Page)
    const link = (target: Reflection) => ({ text: target.name, path: this.router.getFullUrl(target) })
    const sections = Object.entries(contents).map(([text, paths]) => ({
      text,
      children: paths.flatMap((path) => pages.filter((page) => page.path === path).map(link)),
    }))
    // The page of a module lists its types too. They would make the sidebar several hundred lines long.
    const modules = (project.children ?? []).map((module) => ({
      ...link(module),
      children: (module.children ?? [])
        .filter((member) => member.kindOf([ReflectionKind.Class, ReflectionKind.Function]))
        .map((member) => ({ ...link(member), kind: member.kind }))
        .toSorted((a, b) => a.text.localeCompare(b.text, 'en')),
    }))
    return [{ text: 'Overview', path: 'index.html' }, ...sections, { text: 'API', children: modules }]
  }
}

/** Defines the `site` theme and router, which typedoc.json selects. */
export function defineTheme({ renderer }: Application): void {
  renderer.defineTheme('site', SiteTheme)
  renderer.defineRouter('site', SiteRouter)

  // TypeDoc copies `navigationLinks` to every page unchanged, and the site must work under any base path.
  renderer.on(PageEvent.END, (page) => {
    const root = '../'.repeat(page.url.split('/').length - 1)
    page.contents = page.contents?.replaceAll('<a href="/', `<a href="${root}`) ?? ''
  })

  renderer.on(IndexEvent.PREPARE_INDEX, (event) => {
    event.searchResults = event.searchResults.flatMap((result) => {
      if (result instanceof Page) return result.isSource ? [] : sectionsOf(result)
      return result.flags.isInherited ? [] : [result]
    })
    event.searchFields = event.searchResults.map(() => ({}))
  })
}

function sectionsOf(page: Page): Section[] {
  const slugger = new Slugger({ lowercase: true })
  // A comment in a shell snippet looks like a heading.
  const text = page.content.map((part) => (part.kind === 'code' ? part.text.replaceAll('#', '') : part.text))
  return [...text.join('').matchAll(/^#+ (.+)\n((?:(?!#+ ).*\n?)*)/gm)].map(([, title = '', body = '']) => {
    const heading = title.replaceAll('`', '')
    const section = new Section(page, heading, slugger.slug(heading), body.replaceAll(/\W+/g, ' '))
    section.relevanceBoost = page.path.startsWith('docs/guide/')
      ? 4
      : page.path.includes('/internals/')
        ? 0.5
        : 2
    return section
  })
}
