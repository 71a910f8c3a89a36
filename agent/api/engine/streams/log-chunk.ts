import { HEADER_BYTES, writeFrameHeader } from '../../../../shared/docker/stream-frames.ts';

/** A log line as a client receives it. `head` has the timestamp and the details, if they were requested. */
export type OutputLine = Readonly<{
  stream: 1 | 2;
  head: string;
  data: Uint8Array;
  hasNewline: boolean;
}>;

const NEWLINE = 10;

/** Writes lines into one buffer. Without a TTY, each line is wrapped in a multiplexing frame. */
export function logChunk(lines: readonly OutputLine[], tty: boolean): Uint8Array {
  const headerBytes = tty ? 0 : HEADER_BYTES;
  // Consecutive lines usually have the same head, which is then encoded only once.
  let last = { text: '', bytes: Buffer.alloc(0) };
  const encoded = (text: string) => {
    if (text !== last.text) last = { text, bytes: Buffer.from(text) };
    return last.bytes;
  };
  let size = 0;
  for (const { head, data, hasNewline } of lines)
    size += headerBytes + encoded(head).length + data.length + Number(hasNewline);
  const chunk = Buffer.alloc(size);
  let end = 0;
  for (const { stream, head, data, hasNewline } of lines) {
    const headBytes = encoded(head);
    const payloadBytes = headBytes.length + data.length + Number(hasNewline);
    if (!tty) writeFrameHeader(chunk, end, stream, payloadBytes);
    chunk.set(headBytes, end + headerBytes);
    chunk.set(data, end + headerBytes + headBytes.length);
    end += headerBytes + payloadBytes;
    if (hasNewline) chunk[end - 1] = NEWLINE;
  }
  return chunk;
}
