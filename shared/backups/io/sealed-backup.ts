import { createCipheriv, createHash, randomBytes, scrypt } from 'node:crypto';
import { BackupMessage } from '../../gen/shoal/v1/control.ts';
import {
  associatedData,
  encodePreamble,
  type FileHeader,
  type KeyDerivation,
  nonceOf,
  SCRYPT,
  SEGMENT_HEAD_BYTES,
  TAG_BYTES,
} from '../format.ts';

export const BACKUP_CIPHER = 'aes-256-gcm';
const SALT_BYTES = 16;

/** A chunk of a backup file, and the total number of objects in the backup. */
export type SealedPart = Readonly<{ bytes: Uint8Array; objects: number }>;

/**
 * Encrypts the messages of a backup with a passphrase. Yields the bytes of the file in order, and returns its header.
 * Without `described`, the header is derived from the first message of a cluster backup.
 */
export async function* sealBackup(
  passphrase: string,
  messages: AsyncIterable<Uint8Array>,
  described?: Omit<FileHeader, 'kdf'>,
  cost: Omit<KeyDerivation, 'salt'> = SCRYPT,
): AsyncGenerator<SealedPart, FileHeader> {
  const hash = createHash('sha256');
  let started: { header: FileHeader; preamble: Uint8Array; key: Uint8Array } | undefined;
  let segments = 0;
  const part = (bytes: Uint8Array, objects: number): SealedPart => {
    hash.update(bytes);
    return { bytes, objects };
  };
  const seal = ({ header, preamble, key }: NonNullable<typeof started>, isLast: boolean) => {
    const cipher = createCipheriv(BACKUP_CIPHER, key, nonceOf(segments++));
    cipher.setAAD(associatedData(preamble, isLast));
    const sealed = [cipher.update(waiting ?? ''), cipher.final(), cipher.getAuthTag()];
    const head = Buffer.alloc(SEGMENT_HEAD_BYTES);
    head.writeUInt8(isLast ? 1 : 0, 0);
    head.writeUInt32BE((waiting?.length ?? 0) + TAG_BYTES, 1);
    return part(Buffer.concat([head, ...sealed]), header.objects);
  };
  // Buffer one message, because the final segment must be marked as the last.
  let waiting: Uint8Array | undefined;
  for await (const message of messages) {
    if (started === undefined) {
      const kdf = { ...cost, salt: randomBytes(SALT_BYTES).toString('hex') };
      const header = described ? { ...described, kdf } : headerFrom(message, kdf);
      const preamble = encodePreamble(header);
      started = { header, preamble, key: await keyOf(passphrase, kdf) };
      yield part(preamble, header.objects);
    }
    if (waiting !== undefined) yield seal(started, false);
    waiting = message;
  }
  if (started === undefined) throw new Error('the daemon sent no backup');
  yield seal(started, true);
  yield { bytes: hash.digest(), objects: started.header.objects };
  return started.header;
}

export function keyOf(passphrase: string, { N, r, p, salt }: KeyDerivation): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    const options = { N, r, p, maxmem: 256 * N * r };
    scrypt(passphrase.normalize('NFKC'), Buffer.from(salt, 'hex'), 32, options, (error, key) => {
      if (error === null) resolve(key);
      else reject(error);
    });
  });
}

function headerFrom(message: Uint8Array, kdf: KeyDerivation): FileHeader {
  const { message: first } = BackupMessage.decode(message);
  if (first?.$case !== 'header') throw new Error('the daemon sent a backup without a header');
  const { clusterId, index, objects, createdAtMs } = first.value;
  return { clusterId, createdAt: new Date(createdAtMs).toISOString(), index, objects, kdf };
}
