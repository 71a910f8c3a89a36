import { jsonText, type Reply } from '../../http/http.ts';

/** A list up to this size is sent as one response with a Content-Length, so an error still gets its status code. */
const BUFFERED_BYTES = 512 * 1024;
/** Approximate memory of a stalled list of small objects: the unread messages from the manager and one chunk of JSON. */
const STALLED_BYTES = 1024 * 1024;
/** Number of messages that the manager can send ahead. Each can be as large as one object, such as a config of 1 MB. */
const UNREAD_PARTS = 8;

const OPEN = Buffer.from('[');
const COMMA = Buffer.from(',');
const CLOSE = Buffer.from(']');

/** Serializes consecutive elements of a JSON array, without the brackets. */
export function elementsText(elements: readonly unknown[]): Buffer {
  return Buffer.from(JSON.stringify(elements)).subarray(1, -1);
}

/** Like `elementsText`, for elements that are already serialized. */
export function joinElements(elements: readonly Buffer[]): Buffer {
  const parts: Buffer[] = [];
  for (const element of elements) parts.push(COMMA, element);
  return Buffer.concat(parts).subarray(1);
}

/**
 * Returns a reply with one JSON array of all parts. `render` returns the elements of a part, as `elementsText` does.
 *
 * A long list is streamed, and parts are read only as fast as the client accepts them. If a part fails after the
 * response has started, the server closes the connection before the closing bracket and the final HTTP chunk.
 */
export async function jsonList<T>(
  parts: AsyncIterable<T>,
  render: (part: T) => Buffer | Promise<Buffer>,
): Promise<Reply> {
  const iterator = parts[Symbol.asyncIterator]();
  let isEmpty = true;
  let largestBytes = 0;
  const next = async (): Promise<Buffer[] | undefined> => {
    const part = await iterator.next();
    if (part.done === true) return undefined;
    const text = await render(part.value);
    if (text.length === 0) return [];
    largestBytes = Math.max(largestBytes, text.length);
    const texts = isEmpty ? [text] : [COMMA, text];
    isEmpty = false;
    return texts;
  };
  const start: Buffer[] = [OPEN];
  try {
    for (let bytes = 0; bytes <= BUFFERED_BYTES; ) {
      const texts = await next();
      if (texts === undefined) return jsonText(...start, CLOSE);
      start.push(...texts);
      bytes += texts.at(-1)?.length ?? 0;
    }
  } catch (error) {
    await iterator.return?.();
    throw error;
  }
  async function* chunks(): AsyncGenerator<Uint8Array | string> {
    try {
      yield Buffer.concat(start.splice(0));
      for (let texts = await next(); texts !== undefined; texts = await next()) {
        yield Buffer.concat(texts);
      }
      yield ']\n';
    } finally {
      await iterator.return?.();
    }
  }
  const contentType = 'application/json';
  const heldBytes = () => Math.max(STALLED_BYTES, UNREAD_PARTS * largestBytes);
  return { kind: 'stream', status: 200, contentType, chunks: chunks(), heldBytes };
}
