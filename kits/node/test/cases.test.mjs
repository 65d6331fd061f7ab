import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { attach, MiniKafkaError, start } from 'minikafka'

/** Sends a request, by default ApiVersions 0 as client `ping`, and gives the error code or 'closed'. */
function ping(kafka, node, frame = Buffer.from('0000000e' + '0012' + '0000' + '00000001' + '0004' + '70696e67', 'hex')) {
  const [host, port] = kafka.bootstrap.split(',')[node - 1].split(':')
  return new Promise((resolve) => {
    const socket = connect(Number(port), host).on('error', () => {}).on('close', () => resolve('closed'))
    socket.write(frame)
    socket.on('readable', () => {
      const head = socket.read(10)
      if (head?.length !== 10) return
      resolve(head.readInt16BE(8))
      socket.unref()
    })
  })
}

async function saveSnapshot(kafka, { name }) {
  const folder = await mkdtemp(join(tmpdir(), 'snapshot-'))
  try {
    await kafka.saveSnapshot(name, join(folder, 'snapshot.tar'))
    return readFileSync(join(folder, 'snapshot.tar')).toString('ascii', 257, 262)
  } finally {
    await rm(folder, { recursive: true })
  }
}

function assertPart(actual, wanted, path = 'result') {
  if (wanted === null || typeof wanted !== 'object') return assert.equal(actual, wanted, `${path} is ${actual}, not ${wanted}`)
  assert.ok(actual && typeof actual === 'object', `${path} is ${actual}`)
  if (Array.isArray(wanted)) assert.equal(actual.length, wanted.length, `the length of ${path}`)
  for (const [key, value] of Object.entries(wanted)) assertPart(actual[key], value, `${path}.${key}`)
}

const text = (bytes) => bytes?.toString() ?? null

/** The steps of one case. Each gets the handle in use and its own fields. */
function steps(own) {
  let rule, pending, attached
  const add = async (added) => void (rule = await added)
  const table = {
    info: (k) => k.info(),
    hosts: (k) => k.bootstrap.split(',').map((address) => address.split(':')[0]),
    subjects: async (k) => (await globalThis.fetch(`${k.schemaRegistryUrl}/subjects`)).json(),
    settings: (k) => k.client,
    clusterSettings: (k) => k.clusterSettings(),
    configure: (k, settings) => k.configure(settings),
    nodeInfo: (k, s) => k.node(s.node).info(),
    ping: (k, s) => ping(k, s.node),
    send: (k, s) => void (pending = ping(k, s.node)),
    receive: () => pending,
    request: async (k, s) => assert.notEqual(await ping(k, s.node, Buffer.from(s.frame, 'base64')), 'closed', s.note),
    topic: (k, { name, ...shape }) => k.topic(name, shape),
    deleteTopic: (k, s) => k.deleteTopic(s.name),
    compact: (k, s) => k.compact(s.topic),
    produce: (k, s) => k.produce(s.topic, s.records.map(({ valueBase64, ...rest }) => (valueBase64 ? { ...rest, value: Buffer.from(valueBase64, 'base64') } : rest))),
    produceMany: (k, s) => k.produce(s.topic, Array(s.count).fill('x'.repeat(s.bytes))),
    records: async (k, s) => (await k.records(s.topic)).map((it) => ({
      ...it, key: text(it.key), value: text(it.value), valueBase64: it.value?.toString('base64'),
      headers: it.headers.map(({ key, value }) => ({ key, value: text(value) })),
    })),
    countRecords: (k, s) => k.records(s.topic).then((all) => ({ count: all.length, bytes: all.reduce((sum, it) => sum + it.value.length, 0) })),
    fail: (k, { api, ...options }) => add(k.fail(api, options)),
    close: (k, { api, ...options }) => add(k.closeConnection(api, options)),
    loseResponse: (k, { api, ...options }) => add(k.loseResponse(api, options)),
    hold: (k, { api, ...options }) => add(k.hold(api, options)),
    removeMember: (k, { api, ...options }) => add(k.removeMember(api, options)),
    delay: (k, { api, ms, ...options }) => add(k.delay(api, ms, options)),
    throttle: (k, { api, ms, ...options }) => add(k.throttle(api, `${ms / 1000}s`, options)),
    inject: (k, s) => add(k.inject(s.rule)),
    hits: () => rule.hits(),
    release: () => rule.release(),
    expect: (k, s) => k.expect(s.that.map((it) => (it.rule ? { ...it, rule } : it)), { within: s.withinMs, stays: s.staysMs }),
    requests: (k, filter) => k.requests(filter),
    events: (k, filter) => k.events(filter),
    call: (k, s) => k.call(s.method, s.path, s.body),
    leader: async (k, s) => (await k.leader(s.topic, s.partition)).id,
    moveLeader: (k, s) => k.moveLeader(s.topic, s.partition, s.to),
    electUncleanLeader: (k, s) => k.electUncleanLeader(s.topic, s.partition, s.node),
    partition: (k, s) => k.partition(s.topic, s.partition),
    shrinkIsr: (k, s) => k.shrinkIsr(s.topic, s.partition, s.to),
    restoreIsr: (k, s) => k.restoreIsr(s.topic, s.partition),
    ...Object.fromEntries(['kill', 'stop', 'start', 'freeze', 'cutOff', 'reconnect'].map((name) => [name, (k, s) => k.node(s.node)[name]()])),
    link: (k, { node, ...links }) => k.node(node).link(links),
    disk: (k, { node, latencyMs, ...faults }) => k.node(node).disk({ latency: latencyMs, ...faults }),
    racks: (k) => k.racks(),
    cutOffRack: (k, s) => k.rack(s.rack).cutOff(),
    reconnectRack: (k, s) => k.rack(s.rack).reconnect(),
    linkRack: (k, s) => k.rack(s.rack).link(s.state),
    placeClients: (k, s) => k.rack(s.rack).placeClients(s.clientIds),
    setRackDelay: (k, s) => k.rack(s.rack).setDelay(s.other, s.delayMs),
    setRackRate: (k, s) => k.rack(s.rack).setRate(s.other, s.bytesPerSecond),
    group: (k, s) => k.group(s.group).info(),
    rebalance: (k, s) => k.group(s.group).rebalance(),
    setOffsets: (k, { group, offsets, ...options }) => k.group(group).setOffsets(offsets, options),
    deleteGroup: (k, s) => k.group(s.group).delete(),
    moveCoordinator: (k, s) => k.group(s.group).moveCoordinator(s.to),
    expire: (k, s) => k.group(s.group).expire(s.member),
    fence: (k, s) => k.fence(s.transactionalId),
    advance: (k, { ms, ...options }) => k.advance(ms, options),
    holdSessions: (k, s) => k.holdSessions(s.held),
    snapshot: (k, s) => k.snapshot(s.name),
    saveSnapshot,
    reset: (k, s) => k.reset(s.to),
    zookeeperDown: (k) => k.zookeeperDown(),
    zookeeperUp: (k) => k.zookeeperUp(),
    zookeeperExpire: (k, s) => k.zookeeperExpire(s.node),
    attach: async () => void (attached = await attach(own.url)),
    detach: (k) => k.stop().then(() => (attached = undefined)),
    report: async (k, { has, lacks = [] }) => {
      const report = await k.report()
      assert.deepEqual([...has, ...lacks].filter((part) => report.includes(part)), has, report)
    },
  }
  return async ({ do: name, gives, fails, ...fields }) => {
    assert.ok(Object.hasOwn(table, name), `unknown step ${name}`)
    const result = table[name](attached ?? own, fields)
    if (fails) {
      await assert.rejects(result, (error) => {
        assert.ok(error instanceof (fails.unmet ? assert.AssertionError : MiniKafkaError) && error.message.includes(fails.says), error)
        if (fails.context) assertPart(error.context, fails.context, 'context')
        return error.status === fails.status
      })
    } else if (gives === undefined) await result
    else assertPart(await result, gives, name)
  }
}

const says = (part) => (error) => error.message.includes(part)

for (const it of JSON.parse(readFileSync(new URL('../../cases.json', import.meta.url), 'utf8'))) {
  test(it.name, { timeout: 180_000 }, async (t) => {
    const { snapshot: from, rackDelayMs: rackDelay, apply, ...others } = it.options ?? {}
    const options = { from, rackDelay, apply: apply && fileURLToPath(new URL(`../../${apply}`, import.meta.url)), ...others }
    if (it.startFails) return assert.rejects(start(t, options), says(it.startFails))
    const kafka = await (it.endFails ? start(options) : start(t, options))
    const run = steps(kafka)
    for (const step of it.steps) await run(step)
    if (!it.endFails) return
    t.mock.method(console, 'error', () => {})
    await assert.rejects(kafka.stop(), says(it.endFails))
  })
}
