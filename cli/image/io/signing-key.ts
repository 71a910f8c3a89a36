import {
  createPrivateKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  scryptSync,
  sign,
} from 'node:crypto';
import { secretbox } from '@noble/ciphers/salsa.js';
import { asObject } from '../../../shared/json/fields.ts';

/** Matches an encrypted private key in cosign's format. Older cosign versions wrote COSIGN instead of SIGSTORE. */
const ENCRYPTED_KEY =
  /^-----BEGIN ENCRYPTED (SIGSTORE|COSIGN) PRIVATE KEY-----\s([\sA-Za-z0-9+/=]+)-----END /;
const SCRYPT = { N: 65_536, r: 8, p: 1 };
/** Memory limit for the scrypt parameters of a key file. scrypt needs slightly more than N * r * 128 bytes. */
const MAX_SCRYPT_BYTES = 256 << 20;
const KEY_BYTES = 32;
const NONCE_BYTES = 24;

type EncryptedKey = Readonly<{
  N: number;
  r: number;
  p: number;
  salt: Buffer;
  nonce: Buffer;
  ciphertext: Buffer;
}>;

/** Generates an ECDSA P-256 signing key. The private key is encrypted with the passphrase, in cosign's format. */
export function newSigningKey(passphrase: string): { privatePem: string; publicPem: string } {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'prime256v1' });
  const der = privateKey.export({ type: 'pkcs8', format: 'der' });
  const [salt, nonce] = [randomBytes(KEY_BYTES), randomBytes(NONCE_BYTES)];
  const key = scryptSync(passphrase, salt, KEY_BYTES, { ...SCRYPT, maxmem: MAX_SCRYPT_BYTES });
  const text = JSON.stringify({
    kdf: { name: 'scrypt', params: SCRYPT, salt: salt.toString('base64') },
    cipher: { name: 'nacl/secretbox', nonce: nonce.toString('base64') },
    ciphertext: Buffer.from(secretbox(key, nonce).seal(der)).toString('base64'),
  });
  const lines = Buffer.from(text).toString('base64').replace(/.{64}/g, '$&\n').trimEnd();
  const name = 'ENCRYPTED SIGSTORE PRIVATE KEY';
  return {
    privatePem: `-----BEGIN ${name}-----\n${lines}\n-----END ${name}-----\n`,
    publicPem: publicKey.export({ type: 'spki', format: 'pem' }).toString(),
  };
}

/** Reports whether the key is encrypted with a passphrase. */
export function isEncrypted(pem: string): boolean {
  return ENCRYPTED_KEY.test(pem) || /BEGIN ENCRYPTED PRIVATE KEY|Proc-Type: 4,ENCRYPTED/.test(pem);
}

/** Parses a PEM private key in cosign, PKCS#8 or SEC 1 format. Throws an error with a user-facing message. */
export function signingKey(pem: string, passphrase: string): KeyObject {
  const body = ENCRYPTED_KEY.exec(pem)?.[2];
  let key: KeyObject;
  try {
    key =
      body === undefined
        ? createPrivateKey({ key: pem, passphrase })
        : createPrivateKey({ key: decrypt(body, passphrase), format: 'der', type: 'pkcs8' });
  } catch (cause) {
    const why = isEncrypted(pem)
      ? 'wrong passphrase or corrupt file'
      : 'expected a key in PEM format';
    throw new Error(`cannot read the private key: ${why}`, { cause });
  }
  if (key.asymmetricKeyDetails?.namedCurve !== 'prime256v1') {
    throw new Error('unsupported private key: only ECDSA P-256 keys are supported');
  }
  return key;
}

/** Signs the payload and returns the DER signature in base64, as cosign's format requires. */
export function signatureOf(payload: string, key: KeyObject): string {
  return sign('sha256', Buffer.from(payload), key).toString('base64');
}

function decrypt(body: string, passphrase: string): Buffer {
  const { N, r, p, salt, nonce, ciphertext } = parseEncryptedKey(body);
  const key = scryptSync(passphrase, salt, KEY_BYTES, { N, r, p, maxmem: MAX_SCRYPT_BYTES });
  return Buffer.from(secretbox(key, nonce).open(ciphertext));
}

function parseEncryptedKey(body: string): EncryptedKey {
  const { kdf, cipher, ciphertext } = asObject(JSON.parse(Buffer.from(body, 'base64').toString()));
  const { name, params, salt } = asObject(kdf);
  const { name: cipherName, nonce } = asObject(cipher);
  if (name !== 'scrypt' || cipherName !== 'nacl/secretbox')
    throw new Error('unsupported encryption algorithm');
  const { N, r, p } = asObject(params);
  const requiredBytes = 128 * Number(N) * Number(r);
  // Check the memory limit before calling scrypt. If OpenSSL's own check failed, its error would be reported for the
  // next key that is read.
  if (!(requiredBytes <= MAX_SCRYPT_BYTES / 2))
    throw new Error('the scrypt parameters require too much memory');
  const bytes = (value: unknown) => Buffer.from(String(value), 'base64');
  return {
    N: Number(N),
    r: Number(r),
    // Cap scrypt's parallelization parameter `p`. It costs CPU time, which the memory limit does not bound.
    p: Math.min(Number(p), 16),
    salt: bytes(salt),
    nonce: bytes(nonce),
    ciphertext: bytes(ciphertext),
  };
}
