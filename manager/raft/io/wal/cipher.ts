import {
  createCipheriv,
  createDecipheriv,
  createSecretKey,
  hkdfSync,
  type KeyObject,
} from 'node:crypto';

const ALGORITHM = 'aes-256-gcm';
const NONCE_BYTES = 12;
export const KEY_BYTES = 32;
export const SALT_BYTES = 16;
export const TAG_BYTES = 16;

/**
 * Encrypts one file with AES-256-GCM. The file key is derived from the data key and the file's random salt with
 * HKDF-SHA-256. The caller must ensure that each `number` (the nonce) is unique within the file.
 */
export class FileCipher {
  /** A KeyObject is faster than raw bytes, for which Node.js internally throws and catches two errors per use. */
  readonly #key: KeyObject;
  constructor(dataKey: Uint8Array, salt: Uint8Array, purpose: string) {
    const key = hkdfSync('sha256', dataKey, salt, purpose, KEY_BYTES);
    this.#key = createSecretKey(new Uint8Array(key));
  }

  /** Writes the ciphertext and tag (`plain.length + TAG_BYTES` bytes) to `out` at offset `at`. */
  seal(number: number, bound: Uint8Array, plain: Uint8Array, out: Uint8Array, at: number): void {
    const cipher = createCipheriv(ALGORITHM, this.#key, nonceOf(number));
    cipher.setAAD(bound);
    out.set(cipher.update(plain), at);
    cipher.final();
    out.set(cipher.getAuthTag(), at + plain.length);
  }

  /** Decrypts into a new buffer. Returns undefined if the key, `number` or `bound` (the AAD) does not match. */
  open(number: number, bound: Uint8Array, sealed: Uint8Array): Uint8Array | undefined {
    const end = sealed.length - TAG_BYTES;
    if (end < 0) return undefined;
    const decipher = createDecipheriv(ALGORITHM, this.#key, nonceOf(number));
    decipher.setAAD(bound);
    decipher.setAuthTag(sealed.subarray(end));
    const plain = decipher.update(sealed.subarray(0, end));
    try {
      decipher.final();
    } catch {
      return undefined;
    }
    return new Uint8Array(plain.buffer, plain.byteOffset, plain.length);
  }
}

function nonceOf(number: number): Uint8Array {
  const nonce = new Uint8Array(NONCE_BYTES);
  new DataView(nonce.buffer).setBigUint64(NONCE_BYTES - 8, BigInt(number));
  return nonce;
}
