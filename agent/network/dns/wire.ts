/**
 * Minimal parsing of DNS messages (RFC 1035). Upstream responses are forwarded without decoding their records. Only the
 * ID and the TTLs are rewritten.
 */

const HEADER_BYTES = 12;
const OPT = 41;
const SOA = 6;
const TRUNCATED = 0x02;

export const RCODE = { noError: 0, formatError: 1, serverFailure: 2, nameError: 3, refused: 5 };

export type MessageInfo = Readonly<{
  /** The response code (RCODE). */
  code: number;
  truncated: boolean;
  /** Offset of each record's 32-bit TTL. OPT pseudo-records are excluded. */
  ttlOffsets: readonly number[];
  /** The smallest TTL, or undefined if there are no records. */
  ttlSeconds: number | undefined;
  /** The question section as a lowercase string, which is the same in a query and its response. */
  question: string;
  answers: number;
}>;

export function isResponse(bytes: Uint8Array): boolean {
  return ((bytes[2] ?? 0) & 0x80) !== 0;
}

export function hasAnswers(bytes: Uint8Array): boolean {
  return (bytes[6] ?? 0) + (bytes[7] ?? 0) > 0;
}

/** Parses a message. Returns undefined if it is malformed. */
export function readMessage(bytes: Uint8Array): MessageInfo | undefined {
  if (bytes.length < HEADER_BYTES) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const counts = [4, 6, 8, 10].map((offset) => view.getUint16(offset));
  const [questions = 0, answers = 0, authorities = 0, additionals = 0] = counts;
  let at = HEADER_BYTES;
  for (let i = 0; i < questions; i++) {
    const end = skipName(bytes, at);
    if (end === undefined || end + 4 > bytes.length) return undefined;
    at = end + 4;
  }
  const question = String.fromCharCode(...bytes.subarray(HEADER_BYTES, Math.min(at, 600)));
  const ttlOffsets: number[] = [];
  let ttlSeconds: number | undefined;
  for (let i = 0; i < answers + authorities + additionals; i++) {
    const end = skipName(bytes, at);
    if (end === undefined || end + 10 > bytes.length) return undefined;
    const type = view.getUint16(end);
    const length = view.getUint16(end + 8);
    if (end + 10 + length > bytes.length) return undefined;
    if (type !== OPT) {
      ttlOffsets.push(end + 4);
      let ttl = view.getUint32(end + 4);
      // The TTL of a negative response is limited by the SOA's MINIMUM field (RFC 2308, section 5).
      if (type === SOA && answers === 0 && length >= 4) {
        ttl = Math.min(ttl, view.getUint32(end + 10 + length - 4));
      }
      ttlSeconds = Math.min(ttlSeconds ?? ttl, ttl);
    }
    at = end + 10 + length;
  }
  return {
    code: (bytes[3] ?? 0) & 0x0f,
    truncated: ((bytes[2] ?? 0) & TRUNCATED) !== 0,
    ttlOffsets,
    ttlSeconds,
    question: question.toLowerCase(),
    answers,
  };
}

/** Returns a copy of a response with the ID of another query and its TTLs reduced by `ageSeconds`. */
export function reissue(
  bytes: Uint8Array,
  facts: MessageInfo,
  id: number,
  ageSeconds: number,
): Uint8Array {
  const copy = Uint8Array.from(bytes);
  const view = new DataView(copy.buffer);
  view.setUint16(0, id);
  for (const offset of facts.ttlOffsets) {
    view.setUint32(offset, Math.max(0, view.getUint32(offset) - ageSeconds));
  }
  return copy;
}

/**
 * Returns a response with the query's header and question, the given code and no records. Returns undefined if the
 * query has no header.
 */
export function errorMessage(query: Uint8Array, code: number): Uint8Array | undefined {
  if (query.length < HEADER_BYTES) return undefined;
  const facts = readQuestionEnd(query);
  const answer = Uint8Array.from(query.subarray(0, facts ?? HEADER_BYTES));
  const view = new DataView(answer.buffer);
  // Set the response flag, and keep the query's opcode and "recursion desired" flag.
  view.setUint8(2, 0x80 | (view.getUint8(2) & 0x79));
  view.setUint8(3, 0x80 | code);
  view.setUint16(4, facts === undefined ? 0 : view.getUint16(4));
  for (const offset of [6, 8, 10]) view.setUint16(offset, 0);
  return answer;
}

function readQuestionEnd(bytes: Uint8Array): number | undefined {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  let at = HEADER_BYTES;
  for (let i = 0; i < view.getUint16(4); i++) {
    const end = skipName(bytes, at);
    if (end === undefined || end + 4 > bytes.length) return undefined;
    at = end + 4;
  }
  return at;
}

/** Returns the offset after a name. A compression pointer ends the name and is not followed. */
function skipName(bytes: Uint8Array, start: number): number | undefined {
  let at = start;
  for (;;) {
    const length = bytes[at];
    if (length === undefined) return undefined;
    if (length === 0) return at + 1;
    if (length >= 0xc0) return at + 2 <= bytes.length ? at + 2 : undefined;
    if (length > 63) return undefined;
    at += length + 1;
  }
}
