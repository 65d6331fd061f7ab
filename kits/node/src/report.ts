import type { Http } from './http'
import type { EventInfo, RequestInfo } from './types'

/** Clients choose their names, which must not steer the terminal or forge a line. */
export const printable = (text: string): string =>
  text.replace(/[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`)

const clock = (time: number): string => new Date(time).toISOString().slice(11, 23)

function requestLine(request: RequestInfo): string {
  const { time, node, client, api, version, topics, group, state, error, rule } = request
  const parts = topics.map(({ topic, partitions }) => `${topic}[${partitions}]`)
  return [clock(time), `node ${node}`, client, `${api} v${version}`, ...parts, group && `group ${group}`, state, error, rule && `by rule ${rule}`]
    .filter(Boolean).join(' ')
}

const sinceReset = (log: string[]): string[] =>
  log.slice(Math.max(0, log.map((line) => line.includes('INFO The cluster was reset to ')).lastIndexOf(true)))

/** Never fails: the log of a cluster that has died is needed most. */
export async function report(http: Http, rules: string[], log: string[] | undefined): Promise<string> {
  const lost = (error: Error): string[] => [error.message]
  const [events, requests] = await Promise.all([
    http.json<{ events: EventInfo[] }>('GET', 'events').then(({ events }) => events.slice(-50).map((it) => `${clock(it.time)} ${it.text}`), lost),
    http.json<{ requests: RequestInfo[] }>('GET', 'requests').then(({ requests }) => requests.slice(-50).map(requestLine), lost),
  ])
  return Object.entries({ rules, events, requests, log: log && sinceReset(log) })
    .flatMap(([title, lines]) => (lines?.length ? [`minikafka ${title}:`, ...lines.map((line) => `  ${printable(line)}`)] : []))
    .join('\n')
}
