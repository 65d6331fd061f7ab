import { Agent, request } from 'node:http'
import type { Duration } from './types'

export type Method = 'GET' | 'PUT' | 'POST' | 'DELETE'

/** Thrown if the cluster fails to start, does not respond, or rejects a call. `status` is set only for a rejected call. */
export class MiniKafkaError extends Error {
  override name = 'MiniKafkaError'
  constructor(message: string, readonly status?: number, readonly field?: string, readonly context?: Record<string, unknown>) {
    super(message)
  }
}

const UNITS: Record<string, number> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 }

export function millis(duration: Duration): number {
  const [, count, unit] = /^(.+?)(ms|s|m|h|d)$/.exec(typeof duration === 'number' ? `${duration}ms` : duration) ?? []
  const ms = Math.ceil(Number(count) * UNITS[unit])
  if (!Number.isSafeInteger(ms) || ms < 0) throw new TypeError(`${duration} is not a duration: use milliseconds or a string such as '5s'`)
  return ms
}

export const span = (duration: Duration): string => `${millis(duration)}ms`

export const query = (fields: object): string =>
  Object.entries(fields).filter(([, value]) => value !== undefined).map(([key, value]) => `${key}=${encodeURIComponent(value)}`).join('&')

// The global agent may use a proxy. Without keep-alive, no POST is sent into a connection of a node that has died.
const agent = new Agent()

/** The routes below `/v1`, at whichever node listens. */
export class Http {
  constructor(public urls: string[]) {}

  async json<T>(method: Method, path: string, body?: unknown, waitMs = 0): Promise<T> {
    return JSON.parse((await this.bytes(method, path, body, waitMs)).toString()) as T
  }

  async bytes(method: Method, path: string, body?: unknown, waitMs = 0): Promise<Buffer> {
    const text = JSON.stringify(body)
    let reason = ''
    // While all nodes are down one port stays open, and it closes when another node runs: one round can miss both.
    for (const url of [...this.urls, ...this.urls]) {
      let answer: [number, Buffer]
      try {
        answer = await send(url, method, path, text, waitMs)
      } catch (error) {
        const { code, message } = error as NodeJS.ErrnoException
        reason = message || String(code)
        if (code === 'ECONNREFUSED' || (code === 'ECONNRESET' && (method === 'GET' || method === 'PUT'))) continue
        break
      }
      if (answer[0] < 300) return answer[1]
      throw refusal(`${method} /v1/${path}`, ...answer)
    }
    throw new MiniKafkaError(`${method} /v1/${path}: no response from minikafka at ${this.urls[0]}: ${reason}`)
  }
}

function send(url: string, method: Method, path: string, body: string | undefined, waitMs: number): Promise<[number, Buffer]> {
  return new Promise((resolve, reject) => {
    // This is the socket's own timer, which fake timers do not replace.
    const timeout = Math.min(waitMs + 120_000, 2 ** 31 - 1)
    const headers = body === undefined ? {} : { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) }
    const sent = request(url, { agent, method, path: `/v1/${path}`, headers, timeout }, (response) => {
      const chunks: Buffer[] = []
      response.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', reject)
      response.on('end', () => resolve([response.statusCode ?? 500, Buffer.concat(chunks)]))
    })
    sent.on('error', reject).on('timeout', () => sent.destroy(new Error(`timed out after ${timeout} ms`))).end(body)
  })
}

function refusal(call: string, status: number, body: Buffer): MiniKafkaError {
  try {
    const { detail, field, context } = JSON.parse(body.toString())
    return new MiniKafkaError(`${call}: ${field ? `${field}: ` : ''}${detail ?? status}`, status, field, context)
  } catch {
    return new MiniKafkaError(`${call}: status ${status}: ${body.toString().slice(0, 200)}`, status)
  }
}
