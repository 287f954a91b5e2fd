/**
 * Runs the `npm install` commands of the packed docs as they are written, and then the programs that need
 * those packages. The other checks use the repository's pinned versions, and so miss a new major version.
 */

import assert from 'node:assert/strict'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { checkCustomStorage } from './custom-storage.ts'
import { type Project, run } from './project.ts'

const setUpPage = 'docs/guide/getting-started.md'
const serviceTest = 'raw-service/simulation/service.test.ts'

/** An empty project, in which a reader follows one page. */
class ReaderProject {
  readonly #packed: Project
  readonly #page: string
  readonly #cwd: string

  constructor(packed: Project, page: string) {
    this.#packed = packed
    this.#page = page
    // Inside `packed.folder`, an import could find a package that the page has not installed.
    this.#cwd = join(dirname(packed.folder), 'latest', page.toLowerCase())
  }

  /** Follows the setup of "Getting started", and runs the install commands of the page. */
  async install(): Promise<void> {
    mkdirSync(this.#cwd, { recursive: true })
    await this.sh('npm init -y && npm pkg set type=module')
    this.write('tsconfig.json', this.block('"compilerOptions"', setUpPage))

    const commands = [setUpPage, this.#page].flatMap((page) => installCommands(this.#packed, page))
    // The registry does not have the version under test.
    for (const command of new Set(commands))
      await this.sh(command.replace(/\S*quorate-raft\S*/, `'${this.#packed.tarball}'`))
  }

  sh(line: string): Promise<string> {
    return run('sh', ['-c', `export npm_config_audit=false NO_COLOR=1; ${line}`], this.#cwd)
  }

  /** Returns the first code block that contains `text`. */
  block(text: string, page = this.#page): string {
    const blocks = readPage(this.#packed, page).match(/(?<=^```\w+\n)[^]*?(?=^```$)/gm)
    return blocks?.find((code) => code.includes(text)) ?? assert.fail(`${page} has no block with ${text}`)
  }

  write(file: string, text: string): void {
    writeFileSync(join(this.#cwd, file), text)
  }

  edit(file: string, change: (code: string) => string): void {
    this.write(file, change(readFileSync(join(this.#cwd, file), 'utf8')))
  }

  /** Saves the code block that names `file` in a comment. */
  save(file: string, page = this.#page): void {
    this.write(file, this.block(`// ${file}\n`, page))
  }

  copyExample(name: string): void {
    const source = join(this.#cwd, 'node_modules/quorate-raft/examples', name)
    cpSync(source, join(this.#cwd, name), { recursive: true })
  }

  /** Runs a program of the page, and checks that the page shows its output. */
  async checkOutput(file: string): Promise<void> {
    this.save(file)
    const output = await this.sh(`node ${file}`)
    assert.equal(output, this.block(output))
  }

  /** Checks that a property test passes, and that it fails with a seed once `file` has the mistake. */
  async checkPropertyTest(test: string, file: string, code: string, mistake: string): Promise<void> {
    const command = `node --test ${test}`
    assert.match(await this.sh(command), /pass 1$/m)

    const original = readFileSync(join(this.#cwd, file), 'utf8')
    assert.ok(original.includes(code), `${file} does not contain ${code}`)
    this.write(file, original.replace(code, mistake))
    const report = await this.sh(`! ${command}`)
    this.write(file, original)

    // A test that does not await its property counts as passed, although the process then fails.
    assert.match(report, /pass 0$/m)
    assert.match(report, /seed: -?\d+|SEED=\d+/)
  }
}

/** What to run for each page that has an install command. The saved files are then type-checked. */
const checks: Record<string, (project: ReaderProject) => unknown> = {
  'README.md': (project) => project.checkOutput('raft.mts'),
  [setUpPage](project) {
    // The page installs only the packages for the type check.
    project.save('member.ts')
    project.save('app.ts')
  },
  'docs/guide/machines.md': (project) => project.checkOutput('holds.ts'),
  async 'docs/guide/jobs.md'(project) {
    // The guide's job is weekly, so a cluster in virtual time takes the place of the guide's member.
    const member = `
      import { scheduler } from 'quorate-raft/machines'
      import { startTestCluster } from 'quorate-raft/testing'
      export const cluster = await startTestCluster({ seed: 1, machines: { jobs: scheduler() } })
      export const node = await cluster.leader()`
    const main = `
      import { cluster } from './member.ts'
      await cluster.advance(3000)
      console.log((await node.machines.jobs.list())[0].nextSlot)
      await cluster.stop()`
    project.write('member.ts', member)
    project.write('invoices.ts', project.block("from 'croner'") + main)
    const nextSlot = new Date(Number(await project.sh('node invoices.ts')))
    assert.match(nextSlot.toUTCString(), /^Mon, .* 0[78]:00:00 GMT$/)
  },
  async 'docs/guide/testing.md'(project) {
    const test = 'raw-cluster.test.ts'
    await project.sh('cp node_modules/quorate-raft/examples/raw-node/*.ts .')
    await project.checkPropertyTest(test, 'raw-cluster.ts', 'ready.committedEntries', 'ready.entries')

    const rollout = 'rollout.test.ts'
    await project.sh(`cp node_modules/quorate-raft/examples/rollout/${rollout} .`)
    await project.checkPropertyTest(rollout, rollout, 'version < 2 ? euros : 100 * euros', '100 * euros')
  },
  async 'examples/raw-service/README.md'(project) {
    const barrier = 'await this.#request((id) => this.raw.readIndex(encode(id)))'
    project.copyExample('raw-service')
    await project.checkPropertyTest(serviceTest, 'raw-service/replica.ts', barrier, '')
  },
  async 'examples/custom-storage/README.md'(project) {
    project.copyExample('custom-storage')
    project.edit('custom-storage/main.ts', (code) =>
      code
        .replace(/import \{ SqliteStorage.*/, "import { LevelStorage } from './level-storage.ts'")
        .replace('new SqliteStorage', 'await LevelStorage.open'),
    )
    await checkCustomStorage((line) => project.sh(line))
  },
}

export async function checkLatestPackages(packed: Project): Promise<void> {
  const pages = packed.files
    .filter((file) => file.endsWith('.md'))
    .filter((page) => installCommands(packed, page).length > 0)
  assert.deepEqual(pages.sort(), Object.keys(checks).sort())

  for (const [page, check] of Object.entries(checks)) {
    const project = new ReaderProject(packed, page)
    try {
      await project.install()
      await check(project)
      await project.sh('npx tsc')
    } catch (cause) {
      throw new Error(`${page}: ${(cause as Error).message}`, { cause })
    }
  }
}

function installCommands(packed: Project, page: string): string[] {
  return readPage(packed, page).match(/npm install [^`\n]+/g) ?? []
}

function readPage({ folder }: Project, page: string): string {
  return readFileSync(join(folder, 'node_modules/quorate-raft', page), 'utf8')
}
