import { createHash, type Hash } from 'node:crypto';
import { type FileHandle, open } from 'node:fs/promises';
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
} from '../../../shared/backups/format.ts';
import { openSegment } from '../../../shared/backups/io/open-sealed-backup.ts';
import { keyOf, sealBackup } from '../../../shared/backups/io/sealed-backup.ts';
import { createFileAtomically } from '../../files/io/atomic-file.ts';

const READ_BYTES = 1 << 20;

export type Progress = (objects: number, bytes: number) => void;

/**
 * Writes the messages of a backup to a file with mode 0600. The file is renamed into place at the end, so a partial
 * backup is never visible at `path`. Throws if the file already exists.
 */
export async function writeBackup(
  path: string,
  passphrase: string,
  messages: AsyncIterable<Uint8Array>,
  progress: Progress,
): Promise<FileHeader> {
  return await createFileAtomically(path, async (file) => {
    let written = 0;
    const sealed = sealBackup(passphrase, messages);
    let part = await sealed.next();
    for (; !part.done; part = await sealed.next()) {
      await file.writeFile(part.value.bytes);
      written += part.value.bytes.length;
      progress(part.value.objects, written);
    }
    return part.value;
  });
}

/**
 * Opens a backup and verifies the checksum of the whole file. The passphrase is checked later, when the first segment
 * is read. Throws a BackupFileError that describes the problem.
 */
export async function openBackup(path: string): Promise<BackupReader> {
  const file = await open(path, 'r');
  try {
    const { size } = await file.stat();
    const start = await readAt(file, 0, Math.min(size, PREAMBLE_BYTES));
    const length = headerLength(start);
    const preamble = await readAt(file, 0, PREAMBLE_BYTES + length);
    const header = decodeHeader(preamble.subarray(PREAMBLE_BYTES));
    await checkSum(file, size);
    return new BackupReader(file, header, preamble, size - CHECKSUM_BYTES);
  } catch (error) {
    await file.close();
    throw error;
  }
}

export class BackupReader {
  readonly header: FileHeader;
  readonly #file: FileHandle;
  readonly #preamble: Uint8Array;
  readonly #end: number;

  constructor(file: FileHandle, header: FileHeader, preamble: Uint8Array, end: number) {
    this.#file = file;
    this.header = header;
    this.#preamble = preamble;
    this.#end = end;
  }

  /** Yields the decrypted messages, using the first of the passphrases that decrypts the first segment. */
  async *messages(passphrases: readonly string[], progress: Progress): AsyncGenerator<Uint8Array> {
    let key: Uint8Array | undefined;
    let at = this.#preamble.length;
    let isLast = false;
    for (let segment = 0; !isLast; segment++) {
      const head = await readAt(this.#file, at, SEGMENT_HEAD_BYTES);
      const length = head.readUInt32BE(1);
      isLast = head.readUInt8(0) === 1;
      at += SEGMENT_HEAD_BYTES;
      if (length < TAG_BYTES || at + length > this.#end)
        throw damaged('an encrypted segment is missing');
      const sealed = await readAt(this.#file, at, length);
      at += length;
      const open = (by: Uint8Array) => openSegment(this.#preamble, by, segment, isLast, sealed);
      let message: Buffer | undefined;
      if (key === undefined) {
        for (const passphrase of passphrases) {
          key = await keyOf(passphrase, this.header.kdf);
          message = open(key);
          if (message !== undefined) break;
        }
        // The file's checksum matched, so a decryption failure means a wrong passphrase and not corruption.
        if (message === undefined) throw new BackupFileError('the passphrase is wrong');
      } else message = open(key);
      if (message === undefined) throw damaged(`segment ${segment} cannot be decrypted`);
      progress(this.header.objects, at);
      yield message;
    }
    if (at !== this.#end) throw damaged('there is unexpected data after the last segment');
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}

async function checkSum(file: FileHandle, size: number): Promise<void> {
  const hash: Hash = createHash('sha256');
  const end = size - CHECKSUM_BYTES;
  for (let at = 0; at < end; at += READ_BYTES) {
    hash.update(await readAt(file, at, Math.min(READ_BYTES, end - at)));
  }
  if (end < 0 || !hash.digest().equals(await readAt(file, end, CHECKSUM_BYTES))) {
    throw damaged('the checksum does not match');
  }
}

async function readAt(file: FileHandle, at: number, length: number): Promise<Buffer> {
  const buffer = Buffer.alloc(length);
  let done = 0;
  while (done < length) {
    const { bytesRead } = await file.read(buffer, done, length - done, at + done);
    if (bytesRead === 0) throw damaged('the file is truncated');
    done += bytesRead;
  }
  return buffer;
}
