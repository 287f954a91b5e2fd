// The order of the top-level folders, in addition to the layers within them. See docs/CONTRIBUTING.md.

import layers from './layers.config.mjs'

/** A folder, including its tests, may import only those before it. */
const order = ['src', 'tools', 'test', 'examples', 'bench']

const rules = [
  ...order.slice(0, -1).map((folder, i) => ({
    name: 'top-level-folders',
    severity: 'error',
    from: { path: `^${folder}/` },
    to: { path: `^(${order.slice(i + 1).join('|')})/`, pathNot: '/node_modules/' },
  })),
  {
    name: 'support-imports-no-tool',
    severity: 'error',
    from: { path: '^tools/support/' },
    to: { path: '^tools/', pathNot: '^tools/support/' },
  },
]

export default { ...layers, forbidden: [...layers.forbidden, ...rules] }
