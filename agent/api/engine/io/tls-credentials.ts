import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { fileReason } from '../../../../shared/io/text-file.ts';
import type { TlsFiles } from '../../../settings/tcp-host.ts';

export type TlsCredentials = Readonly<{ ca: Buffer; cert: Buffer; key: Buffer }>;

/**
 * Reads and validates the TLS files. Throws ShoalError `failed-precondition`, which names the missing, unreadable or
 * mismatched file.
 */
export function readTlsCredentials(files: TlsFiles): TlsCredentials {
  const ca = read(files.ca);
  // Node's TLS would treat a CA file without a certificate as unset, and then trust the public CAs.
  parse(files.ca, 'certificate', () => new X509Certificate(ca));
  return { ca, ...readServerCredentials(files) };
}

/** Reads and validates the certificate and key. Throws like `readTlsCredentials`. */
export function readServerCredentials(
  files: Pick<TlsFiles, 'cert' | 'key'>,
): Omit<TlsCredentials, 'ca'> {
  const cert = read(files.cert);
  const key = read(files.key);
  const certificate = parse(files.cert, 'certificate', () => new X509Certificate(cert));
  const privateKey = parse(files.key, 'private key', () => createPrivateKey(key));
  if (!certificate.checkPrivateKey(privateKey)) {
    throw credentialsError(`the certificate ${files.cert} does not match the key ${files.key}`);
  }
  return { cert, key };
}

/** Returns a string that changes whenever one of the TLS files is modified or replaced. */
export function tlsFilesVersion({ ca, cert, key }: TlsFiles): string {
  return filesVersion([ca, cert, key]);
}

/** Returns a string that changes whenever one of the files is modified or replaced. */
export function filesVersion(paths: readonly string[]): string {
  return paths
    .map((path) => {
      const stat = statSync(path, { bigint: true, throwIfNoEntry: false });
      return stat === undefined ? 'none' : `${stat.ino} ${stat.size} ${stat.mtimeNs}`;
    })
    .join();
}

function read(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    throw credentialsError(`cannot read ${path}: ${fileReason(error)}`, error);
  }
}

function parse<T>(path: string, what: string, create: () => T): T {
  try {
    return create();
  } catch (error) {
    throw credentialsError(
      `${path} does not contain a valid PEM ${what}: ${messageOf(error)}`,
      error,
    );
  }
}

function credentialsError(why: string, cause?: unknown): ShoalError {
  return new ShoalError('failed-precondition', why, { cause });
}
