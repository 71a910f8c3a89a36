import { createPrivateKey, X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { isShoalError, messageOf, ShoalError } from '../../errors.ts';
import { DamagedFileError, readStateText } from '../../io/state-file.ts';
import type { TlsIdentity } from '../identity.ts';
import { createIdentity } from './x509.ts';

export const IDENTITY_FILE = 'node.pem';
export const ROOTS_FILE = 'ca.crt';
/** The advice in the error message if a file that stores the node's cluster membership is damaged. */
export const REJOIN_REMEDY =
  'restore the file and restart shoald, or run "shoal node leave --force" and join the cluster again';
const BEGIN_CERTIFICATE = '-----BEGIN CERTIFICATE-----';
const BEGIN_LOCKED_KEY = '-----BEGIN ENCRYPTED PRIVATE KEY-----';

/**
 * Reads the node's TLS identity. The key and certificate share one file, so that a crash between two writes cannot
 * leave them mismatched. If the key is encrypted with the swarm's unlock key, throws `unauthenticated` unless
 * `unlockKey` is correct.
 */
export async function readIdentity(
  certificateDir: string,
  unlockKey?: Uint8Array,
): Promise<TlsIdentity> {
  const [both, roots] = await Promise.all([
    readPem(join(certificateDir, IDENTITY_FILE)),
    readPem(join(certificateDir, ROOTS_FILE)),
  ]);
  const split = both.indexOf(BEGIN_CERTIFICATE);
  const keyPem = openKey(both.slice(0, split), unlockKey);
  try {
    createPrivateKey(keyPem);
    return createIdentity(both.slice(split), keyPem, roots);
  } catch (error) {
    const path = join(certificateDir, IDENTITY_FILE);
    throw new DamagedFileError(path, messageOf(error), REJOIN_REMEDY, { cause: error });
  }
}

export async function isIdentityLocked(certificateDir: string): Promise<boolean> {
  return (await readPem(join(certificateDir, IDENTITY_FILE))).includes(BEGIN_LOCKED_KEY);
}

/** Returns the text of a file that must contain a certificate. Throws DamagedFileError if it does not. */
async function readPem(path: string): Promise<string> {
  const text = await readStateText(path, REJOIN_REMEDY);
  if (text === undefined) throw new DamagedFileError(path, 'the file is missing', REJOIN_REMEDY);
  try {
    new X509Certificate(text);
  } catch (error) {
    throw new DamagedFileError(path, 'the file has no valid certificate', REJOIN_REMEDY, {
      cause: error,
    });
  }
  return text;
}

/** Reports whether the node's key is encrypted with this unlock key. */
export async function isIdentityLockedBy(
  certificateDir: string,
  unlockKey: Uint8Array,
): Promise<boolean> {
  if (!(await isIdentityLocked(certificateDir))) return false;
  try {
    await readIdentity(certificateDir, unlockKey);
    return true;
  } catch (error) {
    if (isShoalError(error, 'unauthenticated')) return false;
    throw error;
  }
}

/** Returns the content of the identity file. The key is encrypted if an unlock key is given. */
export function identityText(identity: TlsIdentity, unlockKey: Uint8Array | undefined): string {
  return lockKey(identity.keyPem, unlockKey) + identity.certificatePem;
}

function lockKey(keyPem: string, unlockKey: Uint8Array | undefined): string {
  if (unlockKey === undefined) return keyPem;
  const options = { type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc' } as const;
  const passphrase = passphraseOf(unlockKey);
  return createPrivateKey(keyPem)
    .export({ ...options, passphrase })
    .toString();
}

function openKey(keyPem: string, unlockKey: Uint8Array | undefined): string {
  if (!keyPem.includes(BEGIN_LOCKED_KEY)) return keyPem;
  if (unlockKey === undefined) throw locked('the unlock key is required');
  try {
    const key = createPrivateKey({ key: keyPem, passphrase: passphraseOf(unlockKey) });
    return key.export({ type: 'pkcs8', format: 'pem' }).toString();
  } catch (error) {
    throw locked('the unlock key is incorrect', error);
  }
}

function passphraseOf(unlockKey: Uint8Array): string {
  return Buffer.from(unlockKey).toString('base64');
}

function locked(why: string, cause?: unknown): ShoalError {
  return new ShoalError(
    'unauthenticated',
    `this node's TLS key is locked: ${why}`,
    cause === undefined ? undefined : { cause },
  );
}
