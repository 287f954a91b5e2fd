/** The modes of the differential tool: many scripts, one script, and recording. */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseScript, withOutputs } from '../conformance/datadriven.ts'
import { recordedScripts } from '../conformance/recorded.ts'
import { normalize } from '../conformance/replay.ts'
import { compare, type Comparison } from './compare.ts'
import { generate, scriptSeed } from './generator/generate.ts'
import type { ReferenceResult } from './reference.ts'
import { describeDivergence, RunStats, summary } from './report.ts'
import { commandsOf, type Script } from './script.ts'
import { shrink } from './shrink.ts'

/** The source of expected output: etcd/raft, or a fake in tests. */
export interface Oracle {
  replay(script: Script): Promise<ReferenceResult>
}

/** Prints a line. */
export type Print = (line: string) => void

/** The number of scripts in flight to the oracle. */
const pipelineDepth = 8
/** Further divergences are reported without shrinking, because they are probably duplicates. */
const maxShrunk = 5
/** The maximum number of candidates tried when shrinking one script. */
const shrinkBudget = 3000
const progressEvery = 500

/** Compares `scripts` random scripts and prints a summary. Returns whether none diverged. */
export async function runMany(
  oracle: Oracle,
  { scripts, seed, keep }: { readonly scripts: number; readonly seed: number; readonly keep: string | null },
  print: Print,
): Promise<boolean> {
  const stats = new RunStats()
  const start = performance.now()
  const seconds = (): number => (performance.now() - start) / 1000
  const inFlight: { seedOfScript: number; script: Script; result: Promise<ReferenceResult> }[] = []
  for (let submitted = 0, done = 0; done < scripts; done++) {
    for (; submitted < scripts && inFlight.length < pipelineDepth; submitted++) {
      const seedOfScript = scriptSeed(seed, submitted)
      const script = generate(seedOfScript)
      const result = oracle.replay(script)
      // Avoid an unhandled rejection. The error surfaces when the promise is awaited.
      result.catch(() => {})
      inFlight.push({ seedOfScript, script, result })
    }
    const next = inFlight.shift()
    if (next === undefined) break
    await checkScript(oracle, next.seedOfScript, next.script, await next.result, { stats, keep, print })
    if ((done + 1) % progressEvery === 0 && done + 1 < scripts)
      print(
        `${done + 1} of ${scripts}, ${((done + 1) / seconds()).toFixed(0)} per second, script seed ${next.seedOfScript}`,
      )
  }
  for (const line of summary(stats, seed, seconds())) print(line)
  return stats.divergent.length === 0
}

async function checkScript(
  oracle: Oracle,
  seedOfScript: number,
  script: Script,
  result: ReferenceResult,
  { stats, keep, print }: { readonly stats: RunStats; readonly keep: string | null; readonly print: Print },
): Promise<void> {
  const comparison = compare(script, result)
  if (keep !== null) saveScript(keep, seedOfScript, script, comparison)
  const diverged = comparison.divergence !== null && comparison.invalidInput === null
  if (diverged && !sameOutputs(result, await oracle.replay(script))) {
    stats.addPartial(seedOfScript, 'etcd/raft is nondeterministic')
    return
  }
  stats.add(seedOfScript, script.folder, result, comparison)
  if (!diverged) return
  if (stats.divergent.length > maxShrunk) return print(`divergence in the script with seed ${seedOfScript}`)
  for (const line of await shrinkAndDescribe(oracle, seedOfScript, script)) print(line)
}

/** Compares one script and prints it with its output. Returns false if it diverged. */
export async function runOne(oracle: Oracle, seedOfScript: number, print: Print): Promise<boolean> {
  const script = generate(seedOfScript)
  const result = await oracle.replay(script)
  const comparison = compare(script, result)
  print(`# ${script.folder}, script seed ${seedOfScript}\n`)
  print(comparison.recorded)
  const { abort, divergence, agreed, invalidInput } = comparison
  const { length } = result.outputs
  if (abort !== null)
    print(`etcd/raft stopped at \`${commandsOf(script)[length]?.text}\`: ${abort.kind}, ${abort.text}`)
  print(`Both agree on ${agreed.length} of ${commandsOf(script).length} commands.`)
  if (divergence === null) return true
  if (invalidInput !== null) print(`The outputs differ after invalid input: ${invalidInput}.`)
  const report =
    invalidInput === null
      ? await shrinkAndDescribe(oracle, seedOfScript, script)
      : describeDivergence(comparison)
  for (const line of report) print(line)
  return invalidInput !== null
}

/**
 * Replaces the expected output of every script in `dir` with the oracle's output. Keeps commands and
 * comments.
 */
export async function record(oracle: Oracle, dir: string, print: Print): Promise<void> {
  const scripts = recordedScripts(dir)
  if (scripts.length === 0) throw new Error(`No scripts to record in ${dir}`)
  for (const { name, path, folder } of scripts) {
    const text = readFileSync(path, 'utf8')
    const cases = parseScript(text)
    const { outputs, abort } = await oracle.replay({ folder, steps: [cases] })
    const expected = cases.map(({ line }, i) => {
      const output = outputs[i]
      if (typeof output === 'string') return normalize(output)
      throw new Error(`Cannot record ${path}:${line}: ${output === null ? 'invalid command' : abort?.text}`)
    })
    writeFileSync(path, withOutputs(text, cases, expected))
    print(`recorded ${name}`)
  }
}

/** Shrinks a divergent script and returns the lines of its report. */
async function shrinkAndDescribe(
  oracle: Oracle,
  seedOfScript: number,
  script: Script,
): Promise<readonly string[]> {
  const findDivergence = async (candidate: Script): Promise<Comparison | null> => {
    const result = await oracle.replay(candidate)
    const comparison = compare(candidate, result)
    return comparison.divergence !== null && comparison.invalidInput === null ? comparison : null
  }
  const shrunk = await shrink(
    script,
    async (candidate) => (await findDivergence(candidate)) !== null,
    shrinkBudget,
  )
  const comparison = await findDivergence(shrunk)
  const [from, to] = [commandsOf(script).length, commandsOf(shrunk).length]
  return [
    `divergence in the script with seed ${seedOfScript}, shrunk from ${from} commands to ${to}:`,
    ...(comparison === null ? ['(not reproducible)'] : describeDivergence(comparison)),
  ]
}

function sameOutputs(a: ReferenceResult, b: ReferenceResult): boolean {
  return JSON.stringify(a.outputs) === JSON.stringify(b.outputs)
}

/** Saves a script in the directory layout that `npm run conformance` reads. */
function saveScript(
  dir: string,
  seedOfScript: number,
  { folder }: Script,
  { recorded, agreed, abort, divergence, invalidInput }: Comparison,
): void {
  if (agreed.length === 0) return
  mkdirSync(join(dir, folder), { recursive: true })
  const notes = [`# Script seed ${seedOfScript}.`]
  if (abort !== null) notes.push(`# Truncated where etcd/raft stopped: ${abort.kind}.`)
  const isTruncated = invalidInput !== null && divergence !== null
  if (isTruncated) notes.push(`# Truncated after invalid input: ${invalidInput}.`)
  const text = isTruncated ? recorded.split('\n', divergence.command.line - 1).join('\n') : recorded
  writeFileSync(join(dir, folder, `${seedOfScript}.txt`), `${notes.join('\n')}\n\n${text}\n`)
}
