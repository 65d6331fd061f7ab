import { type Http, MiniKafkaError, query } from './http'
import type { Bytes, KafkaRecord, NewRecord, RecordPlace } from './types'

interface Value { value?: string | null; valueBase64?: string | null }
interface Stored extends RecordPlace, Value {
  timestamp: number; key?: string | null; keyBase64?: string | null; headers: (Value & { key: string })[]; cut: boolean; transaction?: string | null
}
interface Page { records: Stored[]; newer: string; hasNewer: boolean; unavailable: number[] }

function encode(field: 'key' | 'value', bytes: Bytes | undefined): object {
  if (bytes == null || typeof bytes === 'string') return { [field]: bytes }
  if (!ArrayBuffer.isView(bytes)) throw new TypeError(`A record's ${field} must be a string, a Uint8Array or null`)
  return { [`${field}Base64`]: Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64') }
}

const decode = (text?: string | null, base64?: string | null): Buffer | null =>
  base64 != null ? Buffer.from(base64, 'base64') : text != null ? Buffer.from(text) : null

export async function write(http: Http, topic: string, records: readonly (Bytes | NewRecord)[]): Promise<RecordPlace[]> {
  const body = records.map((record) => {
    // `instanceof` would fail under jest, whose tests have their own globals.
    if (record === null || typeof record !== 'object' || ArrayBuffer.isView(record)) return encode('value', record)
    const { key, value, headers, ...rest } = record
    return { ...rest, ...encode('key', key), ...encode('value', value), headers: headers?.map((it) => ({ key: it.key, ...encode('value', it.value) })) }
  })
  return (await http.json<{ records: RecordPlace[] }>('POST', `topics/${encodeURIComponent(topic)}/records`, body)).records
}

export async function read(http: Http, topic: string, partition?: number): Promise<KafkaRecord[]> {
  const all: KafkaRecord[] = []
  let page: Page | undefined
  do {
    const from = page ? { after: page.newer } : { offset: 0 }
    page = await http.json<Page>('GET', `topics/${encodeURIComponent(topic)}/records?${query({ ...from, partition, limit: 1000, maxBytes: 1 << 20 })}`)
    if (page.unavailable.length > 0) throw new MiniKafkaError(`These partitions of ${topic} are unavailable: ${page.unavailable.join(', ')}`)
    for (const it of page.records) {
      if (it.transaction === 'aborted' || it.transaction === 'open') continue
      if (it.cut) throw new MiniKafkaError(`The record at offset ${it.offset} of ${topic}-${it.partition} exceeds 1 MiB: read it with a Kafka client`)
      all.push({
        partition: it.partition, offset: it.offset, timestamp: it.timestamp,
        key: decode(it.key, it.keyBase64), value: decode(it.value, it.valueBase64),
        headers: it.headers.map(({ key, value, valueBase64 }) => ({ key, value: decode(value, valueBase64) })),
      })
    }
  } while (page.hasNewer)
  return all
}
