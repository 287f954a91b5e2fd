// The layers described in docs/internals/architecture.md. Type imports count as dependencies.

const base =
  'core/(types|messages|errors|random|trace|validate|conf-state|entry-size|entry-list|log/log-reader)\\.ts'
const core = 'core/[^/]+\\.ts'
const interfaces = '(storage/storage|storage/snapshot-store|transport/transport)\\.ts'

/** Allows a layer to import only itself, the base modules and the listed layers. Paths are relative to src/. */
const layer = (path, ...allowed) => ({
  name: 'layers',
  from: { path: `^src/${path}` },
  to: { path: '^src/', pathNot: [path, base, ...allowed].map((target) => `^src/${target}`) },
})

/** The folders of `node/`, from the bottom up. */
const nodeFolders = 'util api runtime state cluster requests snapshots formation driver operations'.split(' ')

const rules = [
  layer(base),
  layer('core/'),
  layer('core/quorum/'),
  layer('core/log/'),
  layer('core/tracker/', 'core/quorum/'),
  layer('core/confchange/', 'core/(quorum|tracker)/'),
  layer('core/raft/', 'core/(options|deviations)\\.ts', 'core/(quorum|log|tracker|confchange)/'),
  layer('codec/'),
  layer('storage/', 'codec/'),
  layer('storage/fs/'),
  layer('transport/', interfaces, 'codec/'),
  layer('node/', core, 'core/confchange/', interfaces, 'codec/'),
  ...nodeFolders.map((folder, i) => ({
    name: 'node-folders',
    from: { path: `^src/node/${folder}/` },
    to: { path: '^src/node/', pathNot: `^src/node/(${nodeFolders.slice(0, i + 1).join('|')})/` },
  })),
  layer(
    'host/',
    core,
    interfaces,
    'codec/',
    'node/(api/|util/|(embedding|raft-node)\\.ts)',
    'storage/mem-storage',
  ),
  layer('machines/', 'codec/', 'node/', 'host/raft-host'),
  // The built-in machines use only what the package exports, so that they can be copied.
  layer(
    'machines/built-in/',
    'machines/(client|definition|errors|history|schema|table)',
    'node/api/(codecs|errors|metrics|state-machine)',
  ),
  layer('client/', 'node/', 'machines/'),
  layer('server/', interfaces, 'node/', 'host/', 'machines/', 'client/', 'storage/', 'transport/tcp/'),
  layer('cli/', 'server/', 'node/', 'host/', 'machines/', 'storage/', 'transport/tcp/'),
  layer('testing/', core, interfaces, 'node/', 'machines/', 'storage/mem-storage', 'transport/mem-transport'),
  layer(
    'sim/',
    'core/',
    'codec/',
    'node/',
    'host/',
    'machines/',
    'client/',
    'storage/',
    'server/(repair|member-record)',
    interfaces,
  ),
  {
    name: 'core-sim-runs-only-the-core',
    from: { path: '^tools/core-sim/', pathNot: '/test/' },
    to: { path: '^src/', pathNot: `^src/(core/|sim/(env/|checkers/|shrinker)|${interfaces})` },
  },
  {
    name: 'the-root-entry-point-is-the-raft-library',
    from: { path: '^src/index\\.ts' },
    to: { path: '^src/(host|machines|client|server|cli|testing|sim)/' },
  },
  { name: 'no-cycles', from: { path: '^src/' }, to: { circular: true } },
  {
    name: 'only-the-declared-dependencies',
    from: { path: '^src/' },
    to: { pathNot: '^src/|/(eventemitter3|sorted-btree)/', dependencyTypesNot: ['core'] },
  },
  {
    name: 'one-module-imports-sorted-btree',
    from: { path: '^src/', pathNot: '^src/machines/store\\.ts' },
    to: { path: '/sorted-btree/' },
  },
  {
    name: 'node-builtins-only-for-io',
    from: {
      path: '^src/',
      pathNot: '^src/(storage/(fs/|wal/|file-snapshot-store)|transport/tcp/|server/|cli/|sim/full-stack/)',
    },
    to: { dependencyTypes: ['core'] },
  },
  {
    name: 'examples-import-the-package-by-name',
    from: { path: '^examples/', pathNot: '/test/' },
    to: { path: '^src/', dependencyTypesNot: ['aliased'] },
  },
]

export default {
  forbidden: rules.map((rule) => Object.assign(rule, { severity: 'error' })),
  options: {
    doNotFollow: { path: 'node_modules' },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
  },
}
