import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { test } from 'node:test'
import { attach, MiniKafkaError, start } from 'minikafka'

/** Sends ApiVersions 0 as client `ping`, and gives the error code or 'closed'. */
function ping(kafka, node) {
  const [host, port] = kafka.bootstrap.split(',')[node - 1].split(':')
  return new Promise((resolve) => {
    const socket = connect(Number(port), host).on('error', () => {}).on('close', () => resolve('closed'))
    socket.write(Buffer.from('0000000e' + '0012' + '0000' + '00000001' + '0004' + '70696e67', 'hex'))
    socket.on('readable', () => {
      const head = socket.read(10)
      if (head?.length !== 10) return
      resolve(head.readInt16BE(8))
      socket.destroy()
    })
  })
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
    settings: (k) => k.client,
    ping: (k, s) => ping(k, s.node),
    send: (k, s) => void (pending = ping(k, s.node)),
    receive: () => pending,
    topic: (k, { name, ...shape }) => k.topic(name, shape),
    deleteTopic: (k, s) => k.deleteTopic(s.name),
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
    delay: (k, { api, ms, ...options }) => add(k.delay(api, ms, options)),
    throttle: (k, { api, ms, ...options }) => add(k.throttle(api, `${ms / 1000}s`, options)),
    hits: () => rule.hits(),
    release: () => rule.release(),
    expect: (k, s) => k.expect(s.that.map((it) => (it.rule ? { ...it, rule } : it)), { within: s.withinMs, stays: s.staysMs }),
    requests: (k, filter) => k.requests(filter),
    call: (k, s) => k.call(s.method, s.path, s.body),
    leader: async (k, s) => (await k.leader(s.topic, s.partition)).id,
    moveLeader: (k, s) => k.moveLeader(s.topic, s.partition, s.to),
    shrinkIsr: (k, s) => k.shrinkIsr(s.topic, s.partition, s.to),
    restoreIsr: (k, s) => k.restoreIsr(s.topic, s.partition),
    ...Object.fromEntries(['kill', 'stop', 'start', 'freeze', 'cutOff', 'reconnect'].map((name) => [name, (k, s) => k.node(s.node)[name]()])),
    link: (k, { node, ...links }) => k.node(node).link(links),
    disk: (k, { node, latencyMs, ...faults }) => k.node(node).disk({ latency: latencyMs, ...faults }),
    moveCoordinator: (k, s) => k.group(s.group).moveCoordinator(s.to),
    expire: (k, s) => k.group(s.group).expire(s.member),
    fence: (k, s) => k.fence(s.transactionalId),
    advance: (k, s) => k.advance(s.ms),
    holdSessions: (k, s) => k.holdSessions(s.held),
    snapshot: (k, s) => k.snapshot(s.name),
    reset: (k, s) => k.reset(s.to),
    zookeeperDown: (k) => k.zookeeperDown(),
    zookeeperUp: (k) => k.zookeeperUp(),
    zookeeperExpire: (k, s) => k.zookeeperExpire(s.node),
    attach: async () => void (attached = await attach(own.url)),
    detach: (k) => k.stop().then(() => (attached = undefined)),
    report: (k, s) => k.report().then((report) => s.has.forEach((part) => assert.ok(report.includes(part), `no ${part} in ${report}`))),
  }
  return async ({ do: name, gives, fails, ...fields }) => {
    assert.ok(Object.hasOwn(table, name), `unknown step ${name}`)
    const result = table[name](attached ?? own, fields)
    if (fails) {
      await assert.rejects(result, (error) => {
        assert.ok(error instanceof (fails.unmet ? assert.AssertionError : MiniKafkaError) && error.message.includes(fails.says), error)
        return error.status === fails.status
      })
    } else if (gives === undefined) await result
    else assertPart(await result, gives, name)
  }
}

const says = (part) => (error) => error.message.includes(part)

for (const it of JSON.parse(readFileSync(new URL('../../cases.json', import.meta.url), 'utf8'))) {
  test(it.name, { timeout: 180_000 }, async (t) => {
    if (it.startFails) return assert.rejects(start(t, it.options), says(it.startFails))
    const kafka = await (it.endFails ? start({ ...it.options }) : start(t, it.options))
    const run = steps(kafka)
    for (const step of it.steps) await run(step)
    if (!it.endFails) return
    t.mock.method(console, 'error', () => {})
    await assert.rejects(kafka.stop(), says(it.endFails))
  })
}
