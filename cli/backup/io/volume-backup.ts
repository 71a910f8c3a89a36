import { createHash } from 'node:crypto';
import { MAX_BACKUP_MESSAGE_BYTES } from '../../../shared/backup.ts';
import {
  BackupFileError,
  CHECKSUM_BYTES,
  damaged,
  decodeHeader,
  type FileHeader,
  headerLength,
  PREAMBLE_BYTES,
  SEGMENT_HEAD_BYTES,
  TAG_BYTES,
} from '../../../shared/backup-format.ts';
import { textMap } from '../../../shared/codec.ts';
import { keyOf } from '../../../shared/io/sealed-backup.ts';
import { parseJson } from '../../../shared/json-fields.ts';
import { openSegment } from './backup-file.ts';

export type VolumeBackup = Readonly<{
  header: FileHeader;
  labels: Readonly<Record<string, string>>;
  /** The compressed tar archive. Its last chunk is yielded only after the whole file has been verified. */
  archive: AsyncIterable<Uint8Array>;
}>;

/** Decrypts the backup of a volume while it is read. Throws a BackupFileError if it is truncated or modified. */
export async function openVolumeBackup(
  chunks: AsyncIterator<Uint8Array>,
  passphrase: string,
): Promise<VolumeBackup> {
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
  if (header.volume === undefined)
    throw new BackupFileError('the file is not the backup of a volume');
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
  const archive = segments();
  const labels = textMap.decode(parseJson(String((await archive.next()).value)), 'labels');
  return { header, labels, archive };
}
