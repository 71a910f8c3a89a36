// The backup of a volume in a restic repository. restic encrypts and authenticates it, and can deduplicate it only if it
// is neither compressed nor encrypted. It is the volume's tar archive after a pax global header, whose comment holds the
// description of the backup. tar ignores that comment.

import { isString, objectWith, recordOf } from '../../json/shape.ts';
import { BackupFileError, damaged, type FileHeader } from '../format.ts';
import { uncompressedArchive } from './archive-compression.ts';

type Bytes = AsyncIterable<Uint8Array>;
type Header = Omit<FileHeader, 'kdf'>;

export type VolumeTar = Readonly<{
  header: Header;
  labels: Readonly<Record<string, string>>;
  /** The uncompressed archive, without the global header. */
  archive: Bytes;
}>;

const BLOCK = 512;
const MAX_COMMENT_BYTES = 4 << 20;
const isDescription = objectWith({
  header: objectWith({
    clusterId: isString,
    createdAt: isString,
    volume: objectWith({ name: isString, consistency: isString }),
  }),
  labels: recordOf(isString),
});

/** Yields the file. The first message has the volume's labels as JSON, and the others have its compressed archive. */
export async function* encodeVolumeTar(
  header: Header,
  messages: AsyncGenerator<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const labels: unknown = JSON.parse(String((await messages.next()).value));
  yield globalHeader(JSON.stringify({ header, labels }));
  yield* uncompressedArchive(messages);
}

/** Reads the description of a backup. Throws a BackupFileError if the file is not the backup of a volume. */
export async function openVolumeTar(chunks: AsyncIterator<Uint8Array>): Promise<VolumeTar> {
  let start: Buffer = Buffer.alloc(0);
  const fill = async (length: number) => {
    while (start.length < length) {
      const next = await chunks.next();
      if (next.done) throw damaged('the file is truncated');
      start = Buffer.concat([start, next.value]);
    }
  };
  await fill(BLOCK);
  const size = Number.parseInt(start.toString('latin1', 124, 136), 8);
  if (start.toString('latin1', 156, 157) !== 'g' || !(size > 0 && size <= MAX_COMMENT_BYTES))
    throw notAVolume();
  const end = BLOCK + padded(size);
  await fill(end);
  const description = descriptionIn(start.toString('utf8', BLOCK, BLOCK + size));
  async function* archive(): AsyncGenerator<Uint8Array> {
    yield start.subarray(end);
    yield* { [Symbol.asyncIterator]: () => chunks };
  }
  return { ...description, archive: archive() };
}

function descriptionIn(record: string): Omit<VolumeTar, 'archive'> {
  let json: unknown;
  try {
    json = JSON.parse(record.replace(/^\d+ comment=/, ''));
  } catch (error) {
    throw notAVolume(error);
  }
  if (!isDescription(json)) throw notAVolume();
  return json as Omit<VolumeTar, 'archive'>;
}

function globalHeader(comment: string): Buffer {
  const rest = ` comment=${comment}\n`;
  const restBytes = Buffer.byteLength(rest);
  // The length of a record includes its own digits.
  const size = restBytes + String(restBytes + String(restBytes).length).length;
  const blocks = Buffer.alloc(BLOCK + padded(size));
  const octal = (value: number, digits: number) => value.toString(8).padStart(digits, '0');
  blocks.write('pax_global_header');
  blocks.write(`0000644\0${`${octal(0, 7)}\0`.repeat(2)}${octal(size, 11)}\0${octal(0, 11)}`, 100);
  blocks.write(`${' '.repeat(8)}g`, 148);
  blocks.write('ustar\u000000', 257);
  const checksum = blocks.reduce((sum, byte) => sum + byte, 0);
  blocks.write(`${octal(checksum, 6)}\0`, 148);
  blocks.write(`${size}${rest}`, BLOCK);
  return blocks;
}

function padded(bytes: number): number {
  return Math.ceil(bytes / BLOCK) * BLOCK;
}

function notAVolume(cause?: unknown): BackupFileError {
  return new BackupFileError('the file is not the backup of a volume', { cause });
}
