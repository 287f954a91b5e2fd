import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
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
  expect(source.trimEnd().split('\n').length).toBeLessThanOrEqual(75)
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
    expect(member === a ? [400] : [200, 503]).toContain((await a.request('/owners/first', 'ann')).status)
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
