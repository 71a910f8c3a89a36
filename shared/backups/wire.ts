import { ShoalError } from '../errors.ts';

/**
 * The wire format of a backup between the manager, the daemon and the CLI. It is a stream of BackupMessage values
 * (control.proto), each prefixed with a four-byte length. The first message is the header.
 */
export const BACKUP_FORMAT = 1;
export const BACKUP_CONTENT_TYPE = 'application/vnd.shoal.backup';
/**
 * Maximum message size. Snapshot chunks are below 1 MiB unless they hold a single large object, so this leaves ample
 * margin.
 */
export const MAX_BACKUP_MESSAGE_BYTES = 16 << 20;

const LENGTH_BYTES = 4;

export function backupFrame(message: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(LENGTH_BYTES + message.length);
  new DataView(bytes.buffer).setUint32(0, message.length);
  bytes.set(message, LENGTH_BYTES);
  return bytes;
}

/**
 * Splits a byte stream into backup messages. Throws ShoalError `invalid-argument` if a frame is too large or truncated.
 */
export async function* backupFrames(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let parts: Uint8Array[] = [];
  let waiting = 0;
  let wanted: number | undefined;
  const take = (length: number): Uint8Array => {
    const all = parts.length === 1 && parts[0] !== undefined ? parts[0] : Buffer.concat(parts);
    parts = [all.subarray(length)];
    waiting -= length;
    return all.subarray(0, length);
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
