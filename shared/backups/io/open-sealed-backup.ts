import { createDecipheriv, createHash } from 'node:crypto';
import {
  associatedData,
  BackupFileError,
  CHECKSUM_BYTES,
  damaged,
  decodeHeader,
  type FileHeader,
  headerLength,
  nonceOf,
  PREAMBLE_BYTES,
  SEGMENT_HEAD_BYTES,
  TAG_BYTES,
} from '../format.ts';
import { MAX_BACKUP_MESSAGE_BYTES } from '../wire.ts';
import { BACKUP_CIPHER, keyOf } from './sealed-backup.ts';

/**
 * Decrypts a backup while it is read. Throws a BackupFileError if it is truncated or modified. The last message is
 * yielded only after the whole file has been verified.
 */
export async function openSealedBackup(
  chunks: AsyncIterator<Uint8Array>,
  passphrase: string,
): Promise<Readonly<{ header: FileHeader; messages: AsyncGenerator<Buffer> }>> {
  const hash = createHash('sha256');
  let buffered: Buffer = Buffer.alloc(0);
  const take = async (length: number): Promise<Buffer> => {
    const parts: Uint8Array[] = [buffered];
    for (let size = buffered.length; size < length; ) {
      const next = await chunks.next();
      if (next.done) throw damaged('the file is truncated');
      parts.push(next.value);
      size += next.value.length;
    }
    const all = parts.length === 1 ? buffered : Buffer.concat(parts);
    buffered = all.subarray(length);
    hash.update(all.subarray(0, length));
    return all.subarray(0, length);
  };
  const start = await take(PREAMBLE_BYTES);
  const preamble = Buffer.concat([start, await take(headerLength(start))]);
  const header = decodeHeader(preamble.subarray(PREAMBLE_BYTES));
  const key = await keyOf(passphrase, header.kdf);

  async function* segments(): AsyncGenerator<Buffer> {
    for (let segment = 0, isLast = false; !isLast; segment++) {
      const head = await take(SEGMENT_HEAD_BYTES);
      const length = head.readUInt32BE(1);
      isLast = head.readUInt8(0) === 1;
      if (length < TAG_BYTES || length > MAX_BACKUP_MESSAGE_BYTES)
        throw damaged(`segment ${segment} has an invalid length`);
      const message = openSegment(preamble, key, segment, isLast, await take(length));
      if (message === undefined) {
        throw segment === 0
          ? new BackupFileError('the passphrase is wrong, or the start of the backup is damaged')
          : damaged(`segment ${segment} cannot be decrypted`);
      }
      if (isLast) await verifyEnd();
      yield message;
    }
  }
  async function verifyEnd(): Promise<void> {
    if (
      !hash
        .copy()
        .digest()
        .equals(await take(CHECKSUM_BYTES))
    )
      throw damaged('the checksum does not match');
    if (buffered.length > 0 || !(await chunks.next()).done)
      throw damaged('there is unexpected data after the last segment');
  }
  return { header, messages: segments() };
}

/** Decrypts a segment. Returns undefined if the key is wrong or the segment was modified. */
export function openSegment(
  preamble: Uint8Array,
  key: Uint8Array,
  segment: number,
  isLast: boolean,
  sealed: Buffer,
): Buffer | undefined {
  const decipher = createDecipheriv(BACKUP_CIPHER, key, nonceOf(segment));
  decipher.setAAD(associatedData(preamble, isLast));
  decipher.setAuthTag(sealed.subarray(-TAG_BYTES));
  const content = decipher.update(sealed.subarray(0, -TAG_BYTES));
  try {
    return Buffer.concat([content, decipher.final()]);
  } catch {
    return undefined;
  }
}
