// Encrypts and decrypts image lists and blobs. Both have the format of a backup file (see ../backup-format.ts).
//
// The id and the key of a blob are HMACs of its digest, under a key that scrypt derives once from the passphrase and
// the cluster id. Equal content therefore has the same name in every backup, and the name does not reveal the content.
// The image list contains the keys, so reading a backup takes one slow derivation however many blobs it has.
import { createHash, createHmac } from 'node:crypto';
import { Readable } from 'node:stream';
import { createGunzip, createGzip } from 'node:zlib';
import { ShoalError } from '../../errors.ts';
import { arrayOf } from '../../json/shape.ts';
import {
  BackupFileError,
  damaged,
  decodeHeader,
  headerLength,
  PREAMBLE_BYTES,
  SCRYPT,
} from '../format.ts';
import {
  distinctBlobs,
  isBlobId,
  type ListEntry,
  parseListEntry,
  type StoredBlob,
} from '../image-list.ts';
import { imageListName, type NamedImageList } from '../image-names.ts';
import { openSealedBackup } from './open-sealed-backup.ts';
import { keyOf, sealBackup } from './sealed-backup.ts';

type Bytes = AsyncIterable<Uint8Array>;
type Content = Pick<StoredBlob, 'digest' | 'size'>;

/** The key of a blob has 256 random bits, so it needs no stretching. */
const BLOB_KDF = { ...SCRYPT, N: 16 };
/** Layers that were built on a node are not compressed. The fastest level gives most of the saving. */
const GZIP = { level: 1, chunkSize: 256 << 10 };

/** Returns the function that gives content its id and key. Different values of `period` give unrelated results. */
export async function blobNamer(
  passphrase: string,
  clusterId: string,
  period: string,
): Promise<(content: Content) => StoredBlob> {
  const salt = Buffer.from(`shoal blobs ${clusterId}`).toString('hex');
  const secret = await keyOf(passphrase, { ...SCRYPT, salt });
  return ({ digest, size }) => {
    const derive = (purpose: string) =>
      createHmac('sha256', secret).update(`${purpose} ${period} ${digest}`).digest('hex');
    return { digest, size, id: derive('id').slice(0, 32), key: derive('key') };
  };
}

/** Yields the file of a blob. Throws before its last segment unless the content has the blob's digest. */
export async function* sealBlob(blob: StoredBlob, content: Bytes): AsyncGenerator<Uint8Array> {
  const header = { clusterId: '', createdAt: '', index: 0, objects: 0 };
  const compressed = Readable.from(checked({ ...blob, maxSize: blob.size }, content)).compose(
    createGzip(GZIP),
  );
  for await (const { bytes } of sealBackup(blob.key, compressed, header, BLOB_KDF)) yield bytes;
}

/** Yields the content of a blob. Throws before the end of the stream if the file is damaged. */
export async function* openBlob(blob: StoredBlob, file: Bytes): AsyncGenerator<Uint8Array> {
  const chunks = file[Symbol.asyncIterator]();
  try {
    const { messages } = await openSealedBackup(chunks, blob.key);
    const { chunkSize } = GZIP;
    const content = Readable.from(messages).compose(createGunzip({ chunkSize }));
    yield* checked({ ...blob, maxSize: blob.size }, content);
  } finally {
    await chunks.return?.();
  }
}

/** Returns the name and the file of an image list. */
export function sealImageList(
  { clusterId, atMs }: Pick<NamedImageList, 'clusterId' | 'atMs'>,
  entries: readonly ListEntry[],
  passphrase: string,
): Readonly<{ name: string; file: Bytes }> {
  const blobs = distinctBlobs(entries).map(({ id }) => id);
  const createdAt = new Date(atMs).toISOString();
  const header = { clusterId, createdAt, index: 0, objects: entries.length, blobs };
  async function* messages(): AsyncGenerator<Uint8Array> {
    yield new Uint8Array(); // A file needs at least one segment.
    for (const entry of entries) yield Buffer.from(JSON.stringify(entry));
  }
  async function* file(): AsyncGenerator<Uint8Array> {
    for await (const { bytes } of sealBackup(passphrase, messages(), header)) yield bytes;
  }
  return { name: imageListName(clusterId, atMs, blobSetOf(blobs)), file: file() };
}

/** Decrypts an image list. Throws a BackupFileError if it is damaged or the passphrase is wrong. */
export async function openImageList(
  { clusterId, atMs }: NamedImageList,
  file: Bytes,
  passphrase: string,
): Promise<ListEntry[]> {
  const chunks = file[Symbol.asyncIterator]();
  try {
    const { header, messages } = await openSealedBackup(chunks, passphrase);
    await messages.next();
    if (!header.blobs || header.clusterId !== clusterId || Date.parse(header.createdAt) !== atMs)
      throw new BackupFileError('the file was renamed: it is not the image list of this backup');
    const entries: ListEntry[] = [];
    for await (const message of messages) entries.push(parseListEntry(message));
    return entries;
  } finally {
    await chunks.return?.();
  }
}

/** Returns the ids of the blobs that an image list refers to. It needs no passphrase, which can have changed since. */
export async function readBlobIds(list: NamedImageList, file: Bytes): Promise<readonly string[]> {
  let start: Buffer = Buffer.alloc(0);
  for await (const chunk of file) {
    start = Buffer.concat([start, chunk]);
    if (start.length < PREAMBLE_BYTES) continue;
    const end = PREAMBLE_BYTES + headerLength(start);
    if (start.length < end) continue;
    const { blobs } = decodeHeader(start.subarray(PREAMBLE_BYTES, end));
    if (blobs && arrayOf(isBlobId)(blobs) && blobSetOf(blobs) === list.blobSet) return blobs;
    throw damaged('the image list does not match its name');
  }
  throw damaged('the file is truncated');
}

function blobSetOf(ids: readonly string[]): string {
  return createHash('sha256').update(ids.toSorted().join()).digest('hex').slice(0, 16);
}

/** Passes the content through, and throws at its end unless it has the digest. */
export async function* checked(
  { digest, maxSize }: Readonly<{ digest: string; maxSize: number }>,
  content: Bytes,
): AsyncGenerator<Uint8Array> {
  const hash = createHash('sha256');
  let length = 0;
  for await (const chunk of content) {
    length += chunk.length;
    if (length > maxSize) break;
    hash.update(chunk);
    yield chunk;
  }
  if (length > maxSize || `sha256:${hash.digest('hex')}` !== digest)
    throw new ShoalError('invalid-argument', `the content of ${digest} does not match its digest`);
}
