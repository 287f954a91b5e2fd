import { readFileSync } from 'node:fs'
import { type DefaultTheme, defineConfig } from 'vitepress'
import { slugify } from '../links.ts'
import { options, searchOptions } from '../search.ts'

const navigation = JSON.parse(readFileSync('tools/docs/pages/navigation.json', 'utf8')) as DefaultTheme.Config
// `npm run prepare-release` sets the repository.
const { repository } = JSON.parse(readFileSync('package.json', 'utf8')) as { repository?: { url: string } }
const repositoryUrl = repository?.url.replaceAll(/^git\+|\.git$/g, '')
const icon =
  /data:image\/svg[^"]+/.exec(readFileSync('examples/apps/visualizer/index.html', 'utf8'))?.[0] ?? ''

/** The visualizer saves the theme under this key, and its colors depend on `data-theme`. */
const storageKey = 'quorate-theme'
const mirrorTheme = `{
  const html = document.documentElement
  const mirror = () => (html.dataset.theme = html.classList.contains('dark') ? 'dark' : 'light')
  new MutationObserver(mirror).observe(html, { attributeFilter: ['class'] })
  mirror()
}`

export default defineConfig({
  title: 'quorate',
  description: 'A Raft consensus library in TypeScript, for Node.js and browsers.',
  srcDir: 'pages',
  outDir: '../../docs/api',
  // site.ts checks the links, with their anchors.
  ignoreDeadLinks: true,
  metaChunk: true,
  head: [
    ['link', { rel: 'icon', href: icon }],
    ['script', {}, mirrorTheme],
  ],
  appearance: { storageKey },
  transformHtml: (html) => html.replace('vitepress-theme-appearance', storageKey),
  markdown: {
    anchor: { slugify },
    // The theme lays out only fenced code blocks, so a long line in an indented one would widen the page.
    config: (markdown) =>
      markdown.core.ruler.push('fence_indented_code', ({ tokens }) => {
        for (const token of tokens) if (token.type === 'code_block') token.type = 'fence'
      }),
    theme: { light: 'github-light-high-contrast', dark: 'github-dark-default' },
  },
  vite: { build: { chunkSizeWarningLimit: 2000 } },
  themeConfig: {
    ...navigation,
    socialLinks: repositoryUrl === undefined ? [] : [{ icon: 'github', link: repositoryUrl }],
    outline: [2, 3],
    search: {
      provider: 'local',
      options: { detailedView: true, miniSearch: { options, searchOptions } },
    },
  },
})
