import { existsSync, readdirSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ConnectionOptions } from 'node:tls';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { readUserText, requireResponding } from '../../../shared/io/user-paths.ts';

/** The CA bundle paths of Debian, Fedora and RHEL, openSUSE, RHEL 7, and Alpine, in that order. */
const BUNDLES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
  '/etc/ssl/cert.pem',
];
/**
 * The directory in which OpenSSL looks up CA certificates by hashed file name. Some distributions do not create those
 * links.
 */
const HASHED = '/etc/ssl/certs';

/**
 * Points OpenSSL at the host's CA certificates, for this process and its children. Call it before the first connection.
 * Variables that the operator has set take precedence.
 */
export function useHostRoots(env: NodeJS.ProcessEnv): void {
  if (env.SSL_CERT_FILE || env.SSL_CERT_DIR || hasHashedRoots()) return;
  const bundle = BUNDLES.find((path) => existsSync(path));
  if (bundle !== undefined) env.SSL_CERT_FILE = bundle;
}

function hasHashedRoots(): boolean {
  try {
    return readdirSync(HASHED).some((name) => /^[0-9a-f]{8}\.\d+$/.test(name));
  } catch {
    return false;
  }
}

/**
 * Loads the certificates for a registry from the first of `directories` that has a subdirectory named `host` (including the
 * port). As in Docker, `*.crt` files are additional CA certificates, and `NAME.cert` with `NAME.key` is a client
 * certificate.
 */
export async function certificatesFor(
  host: string,
  directories: readonly string[],
): Promise<ConnectionOptions> {
  for (const parent of directories) {
    const directory = join(parent, host);
    await requireResponding(directory);
    const names = await readdir(directory).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return undefined;
      throw unreadable(directory, error);
    });
    if (names !== undefined) return readCertificates(directory, names.sort());
  }
  return {};
}

async function readCertificates(
  directory: string,
  names: readonly string[],
): Promise<ConnectionOptions> {
  const read = async (name: string) => {
    const path = join(directory, name);
    const { text } = await readUserText(path);
    if (text.includes('-----BEGIN ')) return text;
    throw unreadable(path, new Error('no PEM certificate or key found'));
  };
  const withSuffix = (suffix: string) => names.filter((name) => name.endsWith(suffix));
  const counterpart = (name: string, from: string, to: string) => {
    const other = name.slice(0, -from.length) + to;
    if (!names.includes(other))
      throw unreadable(
        join(directory, other),
        new Error(`the file is missing, but ${name} requires it`),
      );
    return other;
  };
  const pairs = withSuffix('.cert').map((cert) => ({
    cert,
    key: counterpart(cert, '.cert', '.key'),
  }));
  for (const key of withSuffix('.key')) counterpart(key, '.key', '.cert');
  const authorities = await Promise.all(withSuffix('.crt').map(read));
  return {
    // In Node, `ca` replaces the system's CA certificates, but Docker adds to them.
    ...(authorities.length > 0 && { ca: [...(await hostRoots()), ...authorities] }),
    ...(pairs.length > 0 && {
      cert: await Promise.all(pairs.map(({ cert }) => read(cert))),
      key: await Promise.all(pairs.map(({ key }) => read(key))),
    }),
  };
}

async function hostRoots(): Promise<string[]> {
  const bundle = process.env.SSL_CERT_FILE ?? BUNDLES.find((path) => existsSync(path));
  return bundle === undefined ? [] : [await readFile(bundle, 'utf8').catch(() => '')];
}

function unreadable(path: string, error: unknown): ShoalError {
  return new ShoalError('invalid-argument', `cannot read ${path}: ${messageOf(error)}`, {
    cause: error,
  });
}
