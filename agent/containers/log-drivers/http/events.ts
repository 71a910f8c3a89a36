// Encodes log lines in the JSON formats of Docker's HTTP log drivers and groups them into batches.
import { parseJson } from '../../../../shared/json/fields.ts';
import { isOn } from '../../../../shared/model/logging/http-log-options.ts';
import { bytesOf, decodeUtf8, type Encoder, STDERR } from '../encoder.ts';
import type { Origin } from '../origin.ts';

export type Options = Readonly<Record<string, string>>;
export type AwsEvent = Readonly<{ timestamp: number; message: string }>;

/** Maximum size of a batch. CloudWatch limits a request to 1 MiB, and Splunk Cloud to 1 MB by default. */
const BATCH_BYTES = 900_000;
/** CloudWatch adds this overhead to the size of each event. */
const AWS_OVERHEAD_BYTES = 26;
export const AWS_EVENT_BYTES = 256 * 1024 - AWS_OVERHEAD_BYTES;
const AWS_BATCH_EVENTS = 10_000;
const AWS_BATCH_SPAN_MS = 24 * 3_600_000;

/** Returns an encoder for Splunk's HTTP Event Collector. */
export function splunkEncoder({ tag: given, extra, hostname }: Origin, options: Options): Encoder {
  const format = options['splunk-format'];
  const tag = options.tag === '' ? undefined : given;
  const pairs = Object.entries(extra).map((pair) => pair.join('='));
  const prefix = tag ? [tag, ...pairs] : pairs;
  const attrs = pairs.length > 0 ? extra : undefined;
  const common = {
    host: hostname,
    source: options['splunk-source'] || undefined,
    sourcetype: options['splunk-sourcetype'] || undefined,
    index: options['splunk-index'] || undefined,
  };
  return ({ data, at, stream }) => {
    const text = decodeUtf8(data);
    const time = `${Math.floor(Date.parse(at) / 1_000)}.${at.slice(20, 26)}`;
    const packet = (event: string) => [bytesOf(withField('event', event, { time, ...common }))];
    // Splunk's HTTP Event Collector rejects blank events.
    if (format === 'raw')
      return text.trim() ? packet(JSON.stringify([...prefix, text].join(' '))) : [];
    const line = format === 'json' && parseJson(text) !== undefined ? text : JSON.stringify(text);
    return packet(
      withField('line', line, { source: stream === STDERR ? 'stderr' : 'stdout', tag, attrs }),
    );
  };
}

/**
 * Adds a field to a JSON object. The value `json` is inserted as text, because parsing it would round numbers beyond
 * 2^53. `rest` must have at least one field.
 */
function withField(name: string, json: string, rest: object): string {
  return `{"${name}":${json},${JSON.stringify(rest).slice(1)}`;
}

/**
 * Encodes a line as CloudWatch Logs events. Drops empty events and splits oversized ones. The size is measured after
 * UTF-8 decoding, which replaces each invalid byte with a three-byte character.
 */
export const awsEncoder: Encoder = ({ data, at }) => {
  const bytes = bytesOf(decodeUtf8(data));
  const events: AwsEvent[] = [];
  for (let from = 0; from < bytes.length; ) {
    let to = from + AWS_EVENT_BYTES;
    while (((bytes[to] ?? 0) & 0xc0) === 0x80) to -= 1; // Do not split a UTF-8 character.
    events.push({ timestamp: Date.parse(at), message: decodeUtf8(bytes.subarray(from, to)) });
    from = to;
  }
  return events
    .filter(({ message }) => message !== '')
    .map((event) => bytesOf(JSON.stringify(event)));
};

/** Groups events into batches for PutLogEvents. Each batch is in chronological order and spans less than 24 hours. */
export function awsBatches(packets: readonly Uint8Array[]): AwsEvent[][] {
  const events = packets.map((packet): AwsEvent => JSON.parse(decodeUtf8(packet)));
  return batches(
    events.sort((a, b) => a.timestamp - b.timestamp),
    ({ message }) => Buffer.byteLength(message) + AWS_OVERHEAD_BYTES,
    (batch, { timestamp }) =>
      batch.length < AWS_BATCH_EVENTS && timestamp - (batch[0]?.timestamp ?? 0) < AWS_BATCH_SPAN_MS,
  );
}

/**
 * Returns an encoder for Cloud Logging entries. The service uses `insertId` to order entries with the same timestamp
 * and to drop duplicates after a retry.
 */
export function gcpEncoder(origin: Origin, options: Options, idPrefix: string): Encoder {
  const container = {
    name: `/${origin.name}`,
    id: origin.containerId,
    imageName: origin.image,
    imageId: origin.imageId,
    created: new Date(origin.createdAtMs).toISOString(),
    ...(isOn(options['gcp-log-cmd']) && { command: origin.command }),
    ...(Object.keys(origin.extra).length > 0 && { metadata: origin.extra }),
  };
  let count = 0;
  return ({ data, at }) => {
    count += 1;
    const insertId = `${idPrefix}-${count.toString(36).padStart(10, '0')}`;
    const jsonPayload = { container, message: decodeUtf8(data) };
    return [bytesOf(JSON.stringify({ timestamp: at, insertId, jsonPayload }))];
  };
}

/** Splits items into batches that each fit in one request. */
export function batches<T>(
  items: readonly T[],
  sizeOf: (item: T) => number,
  canAppend: (batch: readonly T[], item: T) => boolean = () => true,
): T[][] {
  const all: T[][] = [];
  let bytes = 0;
  for (const item of items) {
    const [last, size] = [all.at(-1), sizeOf(item)];
    const fits = last !== undefined && bytes + size <= BATCH_BYTES && canAppend(last, item);
    if (fits) last.push(item);
    else all.push([item]);
    bytes = fits ? bytes + size : size;
  }
  return all;
}
