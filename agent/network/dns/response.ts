import { parseIp } from '../../../shared/model/network/cidr.ts';
import { type Random, randomInt } from '../../../shared/random.ts';
import type { DnsAnswer } from './directory.ts';
import { errorMessage, RCODE } from './wire.ts';

export type LocalAnswer = Exclude<DnsAnswer, { kind: 'forward' }>;

export type ResponseLimits = Readonly<{
  transport: 'udp' | 'tcp';
  /** The UDP payload size in the query's OPT record, if it has one. */
  ednsBytes: number | undefined;
}>;

const TYPE = { a: 1, ptr: 12, aaaa: 28, opt: 41 };
const CLASS_INTERNET = 1;
const AUTHORITATIVE = 0x04;
const TRUNCATED = 0x02;
/** A compression pointer to the name in the question (RFC 1035, section 4.1.4). */
const QUESTION_NAME = [0xc0, 12];
const MIN_UDP_BYTES = 512;
/** The largest UDP payload over IPv4. Responses stay on the loopback interface, so they are not fragmented. */
const MAX_UDP_BYTES = 65_507;
const MAX_TCP_BYTES = 65_535;
const MAX_LABEL_BYTES = 63;
const MAX_NAME_BYTES = 255;
const OPT_RECORD = [0, ...uint16(TYPE.opt), ...uint16(4096), 0, 0, 0, 0, 0, 0];

/**
 * Encodes the response to a query with one question. Addresses are shuffled, because most clients use the first one. A response that
 * exceeds the client's limit is marked as truncated and contains as many records as fit, because some resolvers never retry over TCP.
 */
export function encodeResponse(
  query: Uint8Array,
  answer: LocalAnswer,
  { transport, ednsBytes }: ResponseLimits,
  random: Random,
): Uint8Array | undefined {
  const head = errorMessage(query, answer.kind === 'no-name' ? RCODE.nameError : RCODE.noError);
  if (head === undefined) return undefined;
  const records = recordsOf(answer, random);
  if (records === undefined) return errorMessage(query, RCODE.serverFailure);
  const opt = ednsBytes === undefined ? [] : OPT_RECORD;
  const udpBytes = Math.min(MAX_UDP_BYTES, Math.max(MIN_UDP_BYTES, ednsBytes ?? 0));
  let freeBytes = (transport === 'tcp' ? MAX_TCP_BYTES : udpBytes) - head.length - opt.length;
  const fitting: number[][] = [];
  for (const record of records) {
    freeBytes -= record.length;
    if (freeBytes < 0) break;
    fitting.push(record);
  }
  const response = Uint8Array.from([...head, ...fitting.flat(), ...opt]);
  const view = new DataView(response.buffer);
  const truncated = freeBytes < 0 ? TRUNCATED : 0;
  view.setUint8(2, view.getUint8(2) | AUTHORITATIVE | truncated);
  view.setUint16(6, fitting.length);
  view.setUint16(10, opt.length === 0 ? 0 : 1);
  return response;
}

/** Encodes the resource records of a DNS answer. Returns undefined if the answer cannot be encoded. */
function recordsOf(answer: LocalAnswer, random: Random): Iterable<number[]> | undefined {
  if (answer.kind === 'name') {
    const name = encodeName(answer.name);
    return name && [record(TYPE.ptr, answer.ttlSeconds, name)];
  }
  if (answer.kind !== 'addresses') return [];
  return addressRecords(answer.addresses, answer.ttlSeconds, random);
}

/** Yields the records in random order. Each is encoded on demand, because a response may fit only a few of them. */
function* addressRecords(
  addresses: readonly string[],
  ttlSeconds: number,
  random: Random,
): Generator<number[]> {
  const remaining = [...addresses];
  for (let last = remaining.length - 1; last >= 0; last--) {
    const chosen = last === 0 ? 0 : randomInt(random, 0, last + 1);
    const ip = parseIp(remaining[chosen] ?? '');
    remaining[chosen] = remaining[last] ?? '';
    if (ip === undefined) continue;
    const length = ip.family === 4 ? 4 : 16;
    const data = Array.from({ length }, (_, i) => Number((ip.value >> BigInt(8 * i)) & 0xffn));
    yield record(ip.family === 4 ? TYPE.a : TYPE.aaaa, ttlSeconds, data.reverse());
  }
}

function record(type: number, ttlSeconds: number, data: readonly number[]): number[] {
  const fields = [type, CLASS_INTERNET, ttlSeconds >>> 16, ttlSeconds, data.length];
  return [...QUESTION_NAME, ...fields.flatMap(uint16), ...data];
}

/** Returns undefined if the name or one of its labels is too long for DNS. */
function encodeName(name: string): number[] | undefined {
  const encoder = new TextEncoder();
  const labels = name.split('.').flatMap((label) => (label === '' ? [] : [encoder.encode(label)]));
  const bytes = [...labels.flatMap((label) => [label.length, ...label]), 0];
  const isValid = labels.every((label) => label.length <= MAX_LABEL_BYTES);
  return isValid && bytes.length <= MAX_NAME_BYTES ? bytes : undefined;
}

function uint16(value: number): number[] {
  return [(value >>> 8) & 0xff, value & 0xff];
}
