import { readFileSync } from 'node:fs'
import { connect } from 'quorate-raft/client'
import { map } from 'quorate-raft/machines'
import { expect, onTestFinished, test } from 'vitest'
import { type Member, pollOptions, Service } from '../../test/service.ts'

const entryPoint = 'examples/feature-flags/main.ts'

/** Returns the events up to the one that mentions `text`. */
async function readEvents({ url }: Member, text: string, after?: string) {
  const { body } = await fetch(`${url}/events`, {
    headers: after === undefined ? {} : { 'last-event-id': after },
  })
  let stream = ''
  for await (const chunk of body ?? []) {
    stream += Buffer.from(chunk as Uint8Array).toString()
    if (stream.includes(text) && stream.endsWith('\n\n')) break
  }
  const events = stream.matchAll(/^id: (.*)\nevent: .*\ndata: (.*)$/gm)
  return Array.from(events, ([, id, data = '']) => ({ id, data: JSON.parse(data) as unknown }))
}

test('streams every change across one rollout, which adds a machine', async () => {
  const source = readFileSync(entryPoint, 'utf8')
  const service = await Service.start(entryPoint, {
    source: source.replaceAll(/^.*\/\/ Second release\.\n/gm, ''),
  })
  const [a] = service.members
  await service.request('/flags/first', true)
  let [last] = await readEvents(a, 'first')
  expect(last?.data).toEqual({ first: true })

  await service.build(source)
  for (const member of service.members) {
    // An upgraded member accepts the request if the leader has been upgraded too.
    expect(member === a ? [404] : [200, 503]).toContain((await a.request('/owners/first', 'ann')).status)
    expect(await member.kill('SIGTERM')).toBe(0)
    const key = `while-${member.name}-was-down`
    await service.request(`/flags/${key}`, false)
    await member.start()
    const events = await readEvents(member, key, last?.id)
    expect(events[0]?.data).toEqual({ type: 'set', key, value: false })
    last = events.at(-1)
  }
  await expect.poll(async () => (await a.request('/owners/first', 'ann')).status, pollOptions).toBe(200)
  expect((await readEvents(a, 'first', 'from-another-cluster'))[0]?.data).toMatchObject({ first: true })
})

test('refuses bad input, and changes nothing', async () => {
  const service = await Service.start(entryPoint)
  const [a] = service.members
  await service.request('/flags/checkout', true)

  const requests: [path: string, body: string, status: number, type?: string][] = [
    ['/flags/checkout/v2', 'false', 404],
    ['/flags/', 'false', 400],
    [`/flags/${'n'.repeat(1025)}`, 'false', 414],
    ['/flags/%zz', 'false', 400],
    ['/flags/checkout', '', 400],
    ['/flags/checkout', '{', 400],
    ['/flags/checkout', 'null', 400],
    ['/flags/checkout', '"false"', 400],
    ['/flags/checkout', 'false'.padEnd(20_000), 413],
    ['/owners/checkout', '1', 400],
    ['/owners/checkout', '"ann"', 415, 'text/plain'],
  ]
  for (const [path, body, status, type = 'application/json'] of requests) {
    const response = await fetch(a.url + path, { method: 'POST', headers: { 'content-type': type }, body })
    expect(response.status, `${path} ${body.trimEnd()}`).toBe(status)
  }

  await service.request('/flags/checkout%2Fv2?source=test', false)
  expect((await readEvents(a, 'checkout', ''))[0]?.data).toEqual({ checkout: true, 'checkout/v2': false })
})

test('accepts names of 1,024 characters', async () => {
  const [a] = (await Service.start(entryPoint)).members
  const names = ['n', '/', '語'].map((character) => character.repeat(1024))
  for (const name of names)
    expect((await a.request(`/flags/${encodeURIComponent(name)}`, true)).status).toBe(200)

  const [all] = await readEvents(a, 'all')
  expect(all?.data).toEqual(Object.fromEntries(names.map((name) => [name, true])))
})

test('opens a stream before it has an event, even without a quorum, and stops with open streams', async () => {
  const [a, b, c] = (await Service.start(entryPoint)).members
  const [last] = await readEvents(a, 'all')
  const quiet = await fetch(`${a.url}/events`, { headers: { 'last-event-id': last!.id! } })
  await Promise.all([b.kill(), c.kill()])
  const withoutQuorum = await fetch(`${a.url}/events`)

  expect(await a.kill('SIGTERM')).toBe(0)
  for (const { status, headers } of [quiet, withoutQuorum]) {
    expect(status).toBe(200)
    expect(headers.get('content-type')).toBe('text/event-stream')
    expect(headers.get('x-accel-buffering')).toBe('no')
  }
})

test('sends more flags than one page of the map holds', async () => {
  const [a] = (await Service.start(entryPoint)).members
  const client = await connect({ endpoints: [a.raftAddress], machines: { flags: map<boolean>() } })
  onTestFinished(() => client.close())
  for (let batch = 0; batch < 11; batch++) {
    const updates = Array.from({ length: 1000 }, (_, i) => ({ key: `${batch}-${i}`, value: true }))
    await client.machines.flags.update(updates)
  }

  const [all] = await readEvents(a, 'all')
  expect(Object.keys(all?.data ?? {})).toHaveLength(11_000)
})
