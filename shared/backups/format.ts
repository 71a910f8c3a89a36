/**
 * The backup file format. A file consists of `SHOALBAK`, a u16 version, a u32 header length, the JSON header, a series
 * of segments (`u8 last | u32 length | ciphertext and tag`), and the SHA-256 of all preceding bytes.
 *
 * Each segment is one backup message (shared/backups/wire.ts), encrypted with AES-256-GCM under a key derived from the
 * passphrase. The segment number is the nonce, and the header and `last` are authenticated as associated data, so no
 * segment can be modified, reordered or dropped. The checksum distinguishes corruption from a wrong passphrase.
 */
export const MAGIC = 'SHOALBAK';
export const FILE_VERSION = 1;
export const PREAMBLE_BYTES = 14;
export const SEGMENT_HEAD_BYTES = 5;
export const TAG_BYTES = 16;
export const CHECKSUM_BYTES = 32;
const NONCE_BYTES = 12;
/** The header of an image list takes 35 bytes for each blob. */
const MAX_HEADER_BYTES = 4 << 20;

/**
 * Parameters for deriving the key from the passphrase. Derivation takes 128 * N * r bytes and a few tenths of a second.
 */
export type KeyDerivation = Readonly<{
  name: 'scrypt';
  N: number;
  r: number;
  p: number;
  salt: string;
}>;
export const SCRYPT = { name: 'scrypt', N: 1 << 16, r: 8, p: 1 } as const;

export type FileHeader = Readonly<{
  clusterId: string;
  /** The creation time in RFC 3339 format. */
  createdAt: string;
  index: number;
  objects: number;
  kdf: KeyDerivation;
  /**
   * Set in the backup of a volume, whose `index` and `objects` are 0. Its first segment holds the volume's labels as
   * JSON, and the other segments hold a compressed tar archive.
   */
  volume?: Readonly<{ name: string; consistency: string }>;
  /** Set in an image list (see backups/image-list.ts). The ids of the blobs that the list refers to. */
  blobs?: readonly string[];
}>;

/** A backup file cannot be used. The message gives the reason. */
export class BackupFileError extends Error {}

export function encodePreamble(header: FileHeader): Uint8Array {
  const json = new TextEncoder().encode(JSON.stringify(header));
  const bytes = new Uint8Array(PREAMBLE_BYTES + json.length);
  const view = new DataView(bytes.buffer);
  bytes.set(new TextEncoder().encode(MAGIC));
  view.setUint16(8, FILE_VERSION);
  view.setUint32(10, json.length);
  bytes.set(json, PREAMBLE_BYTES);
  return bytes;
}

/** Validates the first bytes of a backup file and returns the length of its header. */
export function headerLength(preamble: Uint8Array): number {
  const magic = new TextDecoder().decode(preamble.subarray(0, MAGIC.length));
  if (preamble.length < PREAMBLE_BYTES || magic !== MAGIC) {
    throw new BackupFileError('the file is not a Shoal backup');
  }
  const view = new DataView(preamble.buffer, preamble.byteOffset, preamble.length);
  const version = view.getUint16(8);
  if (version !== FILE_VERSION) {
    throw new BackupFileError(
      `the backup has format version ${version}, but this version of Shoal supports ${FILE_VERSION}: use the version that created the backup`,
    );
  }
  const length = view.getUint32(10);
  if (length > MAX_HEADER_BYTES) throw damaged('the backup header is too long');
  return length;
}

export function decodeHeader(bytes: Uint8Array): FileHeader {
  let value: unknown;
  try {
    value = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes));
  } catch (error) {
    throw damaged('the backup header cannot be read', error);
  }
  const header = value as FileHeader;
  const { kdf } = header;
  const isWhole =
    typeof header.clusterId === 'string' &&
    typeof header.createdAt === 'string' &&
    Number.isSafeInteger(header.index) &&
    Number.isSafeInteger(header.objects) &&
    kdf?.name === 'scrypt' &&
    typeof kdf.salt === 'string';
  if (!isWhole) throw damaged('the backup header is incomplete');
  // The header is used before it is authenticated, so limit its parameters to prevent memory exhaustion.
  if (kdf.N > 1 << 20 || kdf.r > 16 || kdf.p > 16)
    throw damaged('the key derivation parameters are out of range');
  return header;
}

export function nonceOf(segment: number): Uint8Array {
  const nonce = new Uint8Array(NONCE_BYTES);
  new DataView(nonce.buffer).setBigUint64(NONCE_BYTES - 8, BigInt(segment));
  return nonce;
}

/** Returns the associated data that is authenticated along with a segment. */
export function associatedData(preamble: Uint8Array, isLast: boolean): Uint8Array {
  const bytes = new Uint8Array(preamble.length + 1);
  bytes.set(preamble);
  bytes[preamble.length] = isLast ? 1 : 0;
  return bytes;
}

export function damaged(why: string, cause?: unknown): BackupFileError {
  return new BackupFileError(`the backup is damaged: ${why}. Use another copy`, { cause });
}
