import { createPrivateKey, X509Certificate } from 'node:crypto';
import { within } from '../../../../shared/async/within.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { canHang } from '../../../../shared/io/file-systems.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { lookUpPath, readUserFile } from '../../../../shared/io/user-paths.ts';
import { fileReason } from '../../../../shared/text/io/text-file.ts';
import type { TlsFiles } from '../../../settings/tcp-host.ts';

const RELOAD_WAIT_MS = 2_000;

export type TlsCredentials = Readonly<{ ca: Buffer; cert: Buffer; key: Buffer }>;

/**
 * Reads and validates the TLS files. Throws ShoalError `failed-precondition`, which names the missing, unreadable or
 * mismatched file.
 */
export async function readTlsCredentials(files: TlsFiles): Promise<TlsCredentials> {
  const ca = await read(files.ca);
  // Node's TLS would treat a CA file without a certificate as unset, and then trust the public CAs.
  parse(files.ca, 'certificate', () => new X509Certificate(ca));
  return { ca, ...(await readServerCredentials(files)) };
}

/** Reads and validates the certificate and key. Throws like `readTlsCredentials`. */
export async function readServerCredentials(
  files: Pick<TlsFiles, 'cert' | 'key'>,
): Promise<Omit<TlsCredentials, 'ca'>> {
  const cert = await read(files.cert);
  const key = await read(files.key);
  const certificate = parse(files.cert, 'certificate', () => new X509Certificate(cert));
  const privateKey = parse(files.key, 'private key', () => createPrivateKey(key));
  if (!certificate.checkPrivateKey(privateKey)) {
    throw credentialsError(`the certificate ${files.cert} does not match the key ${files.key}`);
  }
  return { cert, key };
}

/** Returns a string that changes whenever one of the files is modified or replaced. */
export async function filesVersion(paths: readonly string[]): Promise<string> {
  const found = await Promise.all(paths.map((path) => lookUpPath(path)));
  return found.map((file) => file?.version ?? 'none').join();
}

/**
 * Returns a function that connections await before their handshake. It runs one `reload` at a time. If the file system
 * of one of the `paths` hangs, it stops waiting, so that connections continue with the previous certificate.
 */
export function reloadBeforeHandshake(
  paths: readonly string[],
  reload: () => Promise<void>,
): () => Promise<void> {
  let current: Promise<void> | undefined;
  return () => {
    if (current !== undefined) return current;
    const running = reload().finally(() => {
      current = undefined;
    });
    const bounded = () =>
      within(systemClock, RELOAD_WAIT_MS, running).then((isDone) => (isDone ? running : undefined));
    current = paths.some(canHang) ? bounded() : running;
    return current;
  };
}

async function read(path: string): Promise<Buffer> {
  try {
    return await readUserFile(path);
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
