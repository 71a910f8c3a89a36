import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { ShoalError } from '../../../shared/errors.ts';
import { arrayOf, isNumber, isString, objectWith, optional } from '../../../shared/json/shape.ts';
import { type Disk, isDiskFull, readWhole, replaceWhole } from './disk.ts';
import { KEY_BYTES, TAG_BYTES } from './wal/cipher.ts';
import { KEY_ID_BYTES, LOG_ID_BYTES } from './wal/segment.ts';

/**
 * Log files are encrypted with random data keys that are unique to the log. The `keys` file stores them wrapped by the
 * key encryption key (KEK). The KEK is stored in the owner-only `kek` file, unless autolock is enabled. In that case it
 * is not on disk and the caller must provide it.
 */
const KEYS_FILE = 'keys';
const KEK_FILE = 'kek';
const FORMAT = 1;
const ALGORITHM = 'aes-256-gcm';
const NONCE_BYTES = 12;

type Stored = Readonly<{
  format: number;
  logId: string;
  /** The last key encrypts new data. */
  keys: readonly Readonly<{
    id: string;
    wrapped: string;
    /** The same key wrapped by the previous KEK, kept until the node's other secrets use the new KEK. */
    formerly?: string;
  }>[];
}>;
const STORED = objectWith({
  logId: isString,
  keys: arrayOf(objectWith({ id: isString, wrapped: isString, formerly: optional(isString) })),
});
type DataKey = Readonly<{ id: string; key: Uint8Array }>;

export class LogKeys {
  readonly logId: Uint8Array;
  readonly #disk: Disk;
  #keys: DataKey[];
  /** Undefined if the KEK is stored on disk. */
  #kek: Uint8Array | undefined;
  #former: Uint8Array | undefined;

  /** Loads the keys, or creates them for a new log. If `kek` is undefined, the KEK on disk is used. */
  constructor(disk: Disk, kek: Uint8Array | undefined) {
    this.#disk = disk;
    this.#kek = kek;
    const stored = readStored(disk);
    if (stored === undefined) {
      this.logId = randomBytes(LOG_ID_BYTES);
      this.#keys = [newKey()];
      this.#save(kek ?? this.#kekOnDisk());
      return;
    }
    this.logId = Buffer.from(stored.logId, 'hex');
    const onDisk = readKek(disk);
    const given = kek === undefined ? undefined : unwrapAll(stored, kek);
    const keys = given ?? (onDisk === undefined ? undefined : unwrapAll(stored, onDisk));
    if (keys === undefined) {
      // The `kek` file exists only while autolock is off.
      if (kek !== undefined || readWhole(disk, KEK_FILE) === undefined) throw locked(disk);
      throw unusable(disk, `or the file "${KEK_FILE}" in the same directory is damaged`);
    }
    if (given === undefined) this.#kek = undefined;
    this.#keys = keys;
    // If the new KEK unlocked the log, the previous KEK is no longer needed.
    const isDouble = stored.keys.some(({ formerly }) => formerly !== undefined);
    if (isDouble && kek !== undefined && unwrapAll(stored, kek, 'wrapped') !== undefined) {
      this.#saveWithSpace(kek);
    }
  }

  /** Reports whether `kek` or the KEK on disk unlocks the keys in a directory. The log may be in use. */
  static open(disk: Disk, kek: Uint8Array | undefined): boolean {
    const stored = readStored(disk);
    if (stored === undefined) return false;
    const known = [kek, readKek(disk)].filter((key) => key !== undefined);
    return known.some((key) => unwrapAll(stored, key) !== undefined);
  }

  get current(): DataKey {
    const key = this.#keys.at(-1);
    if (key === undefined)
      throw new ShoalError('internal', 'the Raft log has no data encryption key');
    return key;
  }

  /** The KEK, or undefined if it is stored on disk. */
  get kek(): Uint8Array | undefined {
    return this.#kek;
  }

  /** Returns a data key, or undefined if it was deleted or belongs to another log. */
  get(id: string): Uint8Array | undefined {
    return this.#keys.find((one) => one.id === id)?.key;
  }

  get ids(): readonly string[] {
    return this.#keys.map(({ id }) => id);
  }

  /** Adds a new data key for all later writes. If saving it fails, this throws and the old key stays current. */
  rotate(): void {
    const keys = [...this.#keys, newKey()];
    this.#save(this.#kek ?? this.#kekOnDisk(), keys);
    this.#keys = keys;
  }

  /** Deletes the data keys that are neither current nor in `used`. If the disk is full, all keys are kept. */
  keepOnly(used: ReadonlySet<string>): void {
    const kept = this.#keys.filter((one) => one === this.current || used.has(one.id));
    if (kept.length === this.#keys.length) return;
    if (this.#saveWithSpace(this.#kek ?? this.#kekOnDisk(), kept)) this.#keys = kept;
  }

  /**
   * Rewraps the data keys with a new KEK. If `kek` is undefined, a KEK is generated and stored on disk. After a crash
   * partway through, either the old or the new KEK unlocks the log.
   */
  setKek(kek: Uint8Array | undefined): void {
    if (kek === undefined) {
      const fresh = randomBytes(KEY_BYTES);
      replaceWhole(this.#disk, KEK_FILE, Buffer.from(fresh.toString('base64')));
      this.#former = undefined;
      this.#save(fresh);
    } else {
      this.#former = this.#kek;
      this.#save(kek);
      this.#disk.remove(KEK_FILE);
      this.#disk.syncDirectory();
    }
    this.#kek = kek;
  }

  /** Revokes the previous KEK. If this throws, the previous KEK still works. */
  dropFormer(): void {
    const former = this.#former;
    if (former === undefined || this.#kek === undefined) return;
    this.#former = undefined;
    try {
      this.#save(this.#kek);
    } catch (error) {
      this.#former = former;
      throw error;
    }
  }

  #kekOnDisk(): Uint8Array {
    const existing = readKek(this.#disk);
    if (existing !== undefined) return existing;
    const fresh = randomBytes(KEY_BYTES);
    replaceWhole(this.#disk, KEK_FILE, Buffer.from(fresh.toString('base64')));
    return fresh;
  }

  /** Saves the keys, or returns false if the disk is full. Used for changes that can wait. */
  #saveWithSpace(kek: Uint8Array, keys = this.#keys): boolean {
    try {
      this.#save(kek, keys);
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      return false;
    }
    return true;
  }

  #save(kek: Uint8Array, keys = this.#keys): void {
    const logId = Buffer.from(this.logId).toString('hex');
    const stored: Stored = {
      format: FORMAT,
      logId,
      keys: keys.map(({ id, key }) => ({
        id,
        wrapped: wrap(kek, key, logId + id),
        ...(this.#former && { formerly: wrap(this.#former, key, logId + id) }),
      })),
    };
    replaceWhole(this.#disk, KEYS_FILE, Buffer.from(`${JSON.stringify(stored)}\n`));
  }
}

function newKey(): DataKey {
  return { id: randomBytes(KEY_ID_BYTES).toString('hex'), key: randomBytes(KEY_BYTES) };
}

function readKek(disk: Disk): Uint8Array | undefined {
  const text = readWhole(disk, KEK_FILE);
  if (text === undefined) return undefined;
  const kek = Buffer.from(Buffer.from(text).toString('latin1'), 'base64');
  return kek.length === KEY_BYTES ? kek : undefined;
}

function readStored(disk: Disk): Stored | undefined {
  const bytes = readWhole(disk, KEYS_FILE);
  if (bytes === undefined) return undefined;
  let stored: Stored;
  try {
    stored = JSON.parse(new TextDecoder().decode(bytes)) as Stored;
  } catch (error) {
    throw unusable(disk, 'is damaged', error);
  }
  if (!objectWith({ format: isNumber })(stored)) throw unusable(disk, 'is damaged');
  if (stored.format !== FORMAT) throw unusable(disk, `has an unknown format ${stored.format}`);
  if (!STORED(stored) || stored.keys.length === 0) throw unusable(disk, 'is damaged');
  return stored;
}

function unwrapAll(
  stored: Stored,
  kek: Uint8Array,
  how: 'wrapped' | 'formerly' | 'either' = 'either',
): DataKey[] | undefined {
  if (how === 'either') {
    return unwrapAll(stored, kek, 'wrapped') ?? unwrapAll(stored, kek, 'formerly');
  }
  const all: DataKey[] = [];
  for (const { id, [how]: wrapped } of stored.keys) {
    const key = wrapped && unwrap(kek, wrapped, stored.logId + id);
    if (!key) return undefined;
    all.push({ id, key });
  }
  return all;
}

/** Returns the nonce, ciphertext and tag in base64. A random nonce is safe because a KEK wraps only a few keys. */
function wrap(kek: Uint8Array, key: Uint8Array, bound: string): string {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv(ALGORITHM, kek, nonce).setAAD(Buffer.from(bound));
  const sealed = [nonce, cipher.update(key), cipher.final(), cipher.getAuthTag()];
  return Buffer.concat(sealed).toString('base64');
}

function unwrap(kek: Uint8Array, wrapped: string, bound: string): Uint8Array | undefined {
  const bytes = Buffer.from(wrapped, 'base64');
  if (bytes.length !== NONCE_BYTES + KEY_BYTES + TAG_BYTES) return undefined;
  const decipher = createDecipheriv(ALGORITHM, kek, bytes.subarray(0, NONCE_BYTES));
  decipher.setAAD(Buffer.from(bound));
  decipher.setAuthTag(bytes.subarray(-TAG_BYTES));
  try {
    const key = decipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES));
    return Buffer.concat([key, decipher.final()]);
  } catch {
    return undefined;
  }
}

function locked(disk: Disk): ShoalError {
  return new ShoalError(
    'failed-precondition',
    `the Raft log in ${disk.path} is locked: the provided key cannot decrypt it`,
  );
}

function unusable(disk: Disk, detail: string, cause?: unknown): ShoalError {
  return new ShoalError(
    'failed-precondition',
    `the file "${KEYS_FILE}" in ${disk.path} ${detail}: without it the log cannot be read. Remove ` +
      'this node from the managers, move the directory aside, and rejoin the node as a new member',
    cause === undefined ? undefined : { cause },
  );
}
