// The wire format of a backup between the manager, the daemon and the CLI. It is a stream of BackupMessage values
// (control.proto), each prefixed with a four-byte length. The first message is the header.

import { ShoalError } from '../errors.ts';

export const BACKUP_CONTENT_TYPE = 'application/vnd.shoal.backup';
/**
 * Maximum message size. Snapshot chunks are below 1 MiB unless they hold a single large object, so this leaves ample
 * margin.
 */
export const MAX_BACKUP_MESSAGE_BYTES = 16 << 20;

const LENGTH_BYTES = 4;

export function backupFrame(message: Uint8Array): Uint8Array {
  return frameStart(message, 0);
}

/** Returns a frame whose message starts with `start`. The caller sends the other `restBytes` bytes after it. */
export function frameStart(start: Uint8Array, restBytes: number): Uint8Array {
  const bytes = new Uint8Array(LENGTH_BYTES + start.length);
  new DataView(bytes.buffer).setUint32(0, start.length + restBytes);
  bytes.set(start, LENGTH_BYTES);
  return bytes;
}

/**
 * Splits a byte stream into backup messages. Throws ShoalError `invalid-argument` if a frame is too large or truncated.
 */
export async function* backupFrames(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let parts: Uint8Array[] = [];
  let waiting = 0;
  let wanted: number | undefined;
  // Bytes are taken as soon as they have arrived, so the remaining ones are all in the last part.
  const take = (length: number): Uint8Array => {
    const last = parts.at(-1) ?? new Uint8Array();
    const taken = parts.length > 1 ? Buffer.concat(parts, length) : last.subarray(0, length);
    waiting -= length;
    parts = waiting > 0 ? [last.subarray(-waiting)] : [];
    return taken;
  };
  for await (const chunk of chunks) {
    parts.push(chunk);
    waiting += chunk.length;
    for (;;) {
      if (wanted === undefined) {
        if (waiting < LENGTH_BYTES) break;
        const head = take(LENGTH_BYTES);
        wanted = new DataView(head.buffer, head.byteOffset).getUint32(0);
        if (wanted > MAX_BACKUP_MESSAGE_BYTES)
          throw notABackup(`invalid message size of ${wanted} bytes`);
      }
      if (waiting < wanted) break;
      yield take(wanted);
      wanted = undefined;
    }
  }
  if (wanted !== undefined || waiting > 0) throw notABackup('unexpected end of data');
}

function notABackup(why: string): ShoalError {
  return new ShoalError('invalid-argument', `the backup is incomplete or damaged: ${why}`);
}
