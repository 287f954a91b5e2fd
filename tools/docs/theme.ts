/** Adapts the default theme of TypeDoc: the URLs of the pages, their layout, the sidebar and the search index. */

import {
  type Application,
  type DeclarationReflection,
  DefaultTheme,
  type DefaultThemeRenderContext,
  DocumentReflection,
  IndexEvent,
  JSX,
  KindRouter,
  type NavigationElement,
  PageEvent,
  type ProjectReflection,
  type Reflection,
  ReflectionGroup,
  ReflectionKind,
  RendererEvent,
  type RouterTarget,
  Slugger,
} from 'typedoc'
import { contents } from './contents.ts'
import { Page } from './pages.ts'

/** The weight of search results by folder of docs/, relative to the API reference. */
const searchBoosts: Readonly<Record<string, number>> = { guide: 24, reference: 3, internals: 0.5 }

/** The text under one heading of a page. It exists only in the search index. */
class Section extends DocumentReflection {
  readonly page: Page
  readonly heading: string
  readonly anchor: string

  constructor(page: Page, heading: string, anchor: string, text: string) {
    const title = heading === page.name ? heading : `${page.name} › ${heading}`
    super(title, page.project, [{ kind: 'text', text }], {})
    this.page = page
    this.heading = heading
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
    if (target instanceof Section) return `${super.getFullUrl(target.page)}#${target.anchor}`
    return super.getFullUrl(target)
  }
}

class SiteTheme extends DefaultTheme {
  override getRenderContext(page: PageEvent<Reflection>): DefaultThemeRenderContext {
    const context = super.getRenderContext(page)
    // These parts would push the documented members of an interface, inherited ones included, off the first screen.
    if (page.model.kindOf(ReflectionKind.Interface))
      for (const part of ['reflectionPreview', 'hierarchy', 'index'] as const)
        context[part] = () => JSX.createElement(JSX.Fragment, null)
    return context
  }

  override buildNavigation(project: ProjectReflection): NavigationElement[] {
    const pages = (project.documents ?? []).filter((page) => page instanceof Page)
    const link = (target: Reflection) => ({ text: target.name, path: this.router.getFullUrl(target) })
    const sections = Object.entries(contents).map(([text, paths]) => ({
      text,
      children: paths.flatMap((path) => pages.filter((page) => page.path === path).map(link)),
    }))
    // Types and errors would make the sidebar several hundred lines long, so each appears only on its own page.
    const modules = (project.children ?? []).map((module) => ({
      text: module.name,
      path: this.router.getFullUrl(module),
      children: (module.groups ?? []).flatMap(({ title, children }) =>
        children.map((member) => ({
          ...link(member),
          kind: member.kind,
          class: title === 'Classes' || title === 'Functions' ? '' : 'only-if-current',
        })),
      ),
    }))
    return [{ text: 'Overview', path: 'index.html' }, ...sections, { text: 'API', children: modules }]
  }
}

/** Defines the `site` theme and router. */
export function defineTheme({ renderer }: Application): void {
  renderer.defineTheme('site', SiteTheme)
  renderer.defineRouter('site', SiteRouter)
  renderer.on(RendererEvent.BEGIN, ({ project }) => project.children?.forEach(regroup))

  // TypeDoc copies `navigationLinks` to every page unchanged, and the site must work under any base path.
  renderer.on(PageEvent.END, (page) => {
    const root = '../'.repeat(page.url.split('/').length - 1)
    page.contents = page.contents?.replaceAll('<a href="/', `<a href="${root}`) ?? ''
  })

  // Lets a title wrap before its type parameters.
  renderer.on(PageEvent.END, (page) => {
    page.contents = page.contents?.replace(/(<h1[^<]*?)&lt;/, '$1<wbr/>&lt;') ?? ''
  })

  renderer.on(IndexEvent.PREPARE_INDEX, (event) => {
    event.searchResults = event.searchResults.flatMap((result) => {
      if (result instanceof Page) return result.isSource ? [] : sectionsOf(result)
      return result.flags.isInherited ? [] : [result]
    })
    // The name of a page must not match each of its sections.
    event.searchFields = event.searchResults.map((result) => ({
      name: result instanceof Section ? result.heading : result.name,
    }))
  })
}

/** Sorts the exports of a module by name, and separates the errors from the other classes. */
function regroup(module: DeclarationReflection): void {
  const errors = new ReflectionGroup('Errors', module)
  for (const group of module.groups ?? []) {
    group.children.sort((a, b) => a.name.localeCompare(b.name, 'en'))
    if (group.title !== 'Classes') continue
    errors.children = group.children.filter(({ name }) => name.endsWith('Error'))
    group.children = group.children.filter(({ name }) => !name.endsWith('Error'))
  }
  module.groups = [...(module.groups ?? []), errors].filter(({ children }) => children.length > 0)
}

function sectionsOf(page: Page): Section[] {
  const slugger = new Slugger({ lowercase: true })
  // A comment in a shell snippet looks like a heading.
  const text = page.content.map((part) => (part.kind === 'code' ? part.text.replaceAll('#', '') : part.text))
  return [...text.join('').matchAll(/^#+ (.+)\n((?:(?!#+ ).*\n?)*)/gm)].map(([, title = '', body = '']) => {
    const heading = title.replaceAll('`', '')
    const section = new Section(page, heading, slugger.slug(heading), body.replaceAll(/\W+/g, ' '))
    section.relevanceBoost = searchBoosts[page.path.split('/')[1] ?? ''] ?? 1
    return section
  })
}
