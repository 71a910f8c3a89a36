// Packs an archive into the value of a secret. A small archive is the value itself. A large archive is encrypted and
// stored outside the Raft log as a blob, and the value holds only its key.

import { createCipheriv, createDecipheriv, createHash, scrypt } from 'node:crypto';
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { messageOf, ShoalError } from '../../errors.ts';
import {
  decodeArchive,
  encodeArchive,
  MAX_ARCHIVE_BYTES,
  type ShippedEntry,
  type ShippedPackage,
} from '../archive.ts';
import { FORMAT, KEY_BYTES, SCRYPT_COST, shippedSalt, VERSION_BYTES } from '../format.ts';

/** Maximum compressed size of an archive that is stored in its secret. */
const MAX_INLINE_BYTES = 64 << 10;
/** Compression can enlarge data that is already compressed. */
export const MAX_BLOB_BYTES = MAX_ARCHIVE_BYTES + (1 << 20);

const CIPHER = 'aes-256-gcm';
const TAG_BYTES = 16;
/** The key is derived from the plaintext, so no key encrypts two different plaintexts and the nonce can be fixed. */
const NONCE = Buffer.alloc(12);

export const digestOf = (data: Uint8Array) => createHash('sha256').update(data).digest('hex');

/** Packs the entries. Equal input gives an equal result, so a later deployment can upload a lost blob again. */
export async function pack(
  entries: readonly ShippedEntry[],
  salt: string,
): Promise<ShippedPackage> {
  const archive = encodeArchive(entries);
  const compressed = await promisify(gzip)(archive);
  const isInline = compressed.length <= MAX_INLINE_BYTES;
  const derive = promisify<string, string, number, typeof SCRYPT_COST, Buffer>(scrypt);
  const digest = digestOf(isInline ? archive : compressed);
  const derived = await derive(digest, shippedSalt(salt), KEY_BYTES + VERSION_BYTES, SCRYPT_COST);
  const [key, version] = [derived.subarray(0, KEY_BYTES), derived.toString('hex', KEY_BYTES)];
  if (isInline) return { version, value: Buffer.concat([Buffer.of(FORMAT.inline), compressed]) };
  const cipher = createCipheriv(CIPHER, key, NONCE);
  const data = Buffer.concat([cipher.update(compressed), cipher.final(), cipher.getAuthTag()]);
  const value = Buffer.concat([Buffer.of(FORMAT.key), key]);
  return { version, value, blob: { digest: digestOf(data), data } };
}

/** Returns the entries of a package. Throws ShoalError `invalid-argument` if it is malformed. */
export async function unpack(
  value: Uint8Array,
  readBlob: () => Promise<Uint8Array>,
): Promise<ShippedEntry[]> {
  const blob = value[0] === FORMAT.key ? await readBlob() : undefined;
  let archive: Uint8Array;
  try {
    if (blob === undefined && value[0] !== FORMAT.inline) throw new Error('unknown format');
    const compressed = blob ? decrypt(blob, value.subarray(1)) : value.subarray(1);
    archive = await promisify(gunzip)(compressed, { maxOutputLength: MAX_ARCHIVE_BYTES });
  } catch (cause) {
    const message = `invalid archive of shipped files: ${messageOf(cause)}`;
    throw new ShoalError('invalid-argument', message, { cause });
  }
  return decodeArchive(archive);
}

function decrypt(blob: Uint8Array, key: Uint8Array): Uint8Array {
  const decipher = createDecipheriv(CIPHER, key, NONCE, { authTagLength: TAG_BYTES });
  decipher.setAuthTag(blob.subarray(-TAG_BYTES));
  const plain = decipher.update(blob.subarray(0, -TAG_BYTES));
  decipher.final();
  return plain;
}
