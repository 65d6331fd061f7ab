// Runs the tests in runners/, of which some must fail, with each runner in KIT_RUNNERS.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

const COMMANDS = {
  node: ['--test-reporter=tap', 'node.mjs'],
  vitest: ['../../node_modules/vitest/vitest.mjs', 'run', '--reporter=verbose', 'vitest.spec.mts'],
  jest: ['../../node_modules/jest/bin/jest.js', '--verbose', '--no-cache', 'jest.spec.cjs'],
}
const EXPLORED = { node: 'explored.mjs', vitest: 'explored.spec.mjs', jest: 'explored.spec.cjs' }

for (const runner of (process.env.KIT_RUNNERS ?? 'node').split(' ')) {
  test(`the end of a test in ${runner}`, (t) => {
    const TMPDIR = mkdtempSync(join(tmpdir(), 'kit-'))
    t.after(() => rmSync(TMPDIR, { recursive: true }))
    const env = { ...process.env, TMPDIR, NO_COLOR: '1', FORCE_COLOR: undefined, NODE_TEST_CONTEXT: undefined }
    const run = spawnSync(process.execPath, COMMANDS[runner], { cwd: new URL('runners', import.meta.url), env, encoding: 'utf8', timeout: 600_000 })
    const output = run.stdout + run.stderr
    const has = (pattern, wanted = true) => assert.equal(pattern.test(output), wanted, `${pattern} in:\n${output}`)
    assert.equal(run.status, 1, output)
    has(/(✕|×|not ok).* passes:/, false)
    has(/(✓|^\s*ok).* fails:/m, false)
    has(/(✓|^\s*ok).* passes: fake timers/m)
    has(/(✕|×|not ok).* fails: an idle rule/)
    has(/never fired.*idle-topic/)
    has(/the test's own error/)
    has(/Topic broken-topic was created/)
    has(/never fired.*broken-topic/, false)
    has(/Topic quiet-topic was created/, false)
    if (runner === 'node') has(/Topic hook-topic was created/)
    // Before 20.12, node:test does not tell a hook that its test has failed.
    if (runner === 'node' && 'passed' in t) has(/Topic late-topic was created/)
    assert.deepEqual(readdirSync(TMPDIR).filter((name) => name.startsWith('minikafka')), [])
  })

  test(`an exploration learns which tests fail in ${runner}`, (t) => {
    const dir = mkdtempSync(join(tmpdir(), 'kit-'))
    t.after(() => rmSync(dir, { recursive: true }))
    writeFileSync(join(dir, 'plan.json'), '{}')
    const env = { ...process.env, MINIKAFKA_EXPLORE: dir, NODE_TEST_CONTEXT: undefined }
    const command = [...COMMANDS[runner].slice(0, -1), EXPLORED[runner]]
    spawnSync(process.execPath, command, { cwd: new URL('runners', import.meta.url), env, timeout: 600_000 })
    const lines = readdirSync(dir).filter((name) => name.endsWith('.jsonl')).flatMap((name) => readFileSync(join(dir, name), 'utf8').trim().split('\n'))
    const failures = lines.map((line) => JSON.parse(line)).filter(([, event]) => event.Failed !== undefined)
    // Before 20.12, node:test does not tell a hook that its test has failed.
    if (runner !== 'node' || 'passed' in t) assert.deepEqual(failures, [[`${EXPLORED[runner]} > fails`, { Failed: 'the reason' }]])
  })
}
