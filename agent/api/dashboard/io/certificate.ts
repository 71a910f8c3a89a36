import type { Clock } from '../../../../shared/clock.ts';
import { ClockSteps } from '../../../../shared/clock-steps.ts';
import { createKeyAndCsr } from '../../../../shared/pki/io/x509.ts';
import {
  filesVersion,
  readServerCredentials,
  reloadBeforeHandshake,
} from '../../engine/io/tls-credentials.ts';

export type ServerCredentials = Readonly<{ cert: string | Buffer; key: string | Buffer }>;

/** Returns the certificate and key for new connections. It returns the same object until they change. */
export type CertificateSource = () => Promise<ServerCredentials>;

/** Returns a source for the operator's certificate files, which are reloaded when they change. */
export function certificateOfFiles(
  files: Readonly<{ cert: string; key: string }>,
): CertificateSource {
  let version = '';
  let credentials: ServerCredentials | undefined;
  const load = async () => {
    const found = await filesVersion([files.cert, files.key]);
    if (credentials === undefined || found !== version) {
      credentials = await readServerCredentials(files);
      version = found;
    }
    return credentials;
  };
  const reload = reloadBeforeHandshake([files.cert, files.key], async () => void (await load()));
  let first: Promise<ServerCredentials> | undefined;
  return async () => {
    if (credentials !== undefined) return reload().then(() => credentials ?? load());
    first ??= load().finally(() => {
      first = undefined;
    });
    return first;
  };
}

/** Certificates are valid for months. Renewing daily also picks up a rotated root CA. */
const RENEW_AFTER_MS = 24 * 3_600_000;

/**
 * Returns a source for a certificate signed by the cluster's root CA. `issue` requests it from the local manager. The
 * private key is only kept in memory.
 */
export function certificateOfCluster(
  issue: (csrPem: string, names: readonly string[]) => Promise<string>,
  names: () => readonly string[],
  clock: Clock,
): CertificateSource {
  const steps = new ClockSteps(clock);
  let createdAtMs = 0;
  let cached: Promise<ServerCredentials> | undefined;
  const create = async () => {
    const { keyPem, csrPem } = createKeyAndCsr();
    return { cert: await issue(csrPem, names()), key: keyPem };
  };
  return async () => {
    const nowMs = clock.monotonicMs();
    // After a step of the clock, the certificate may have expired or may not be valid yet.
    const isCurrent = steps.take() === 0 && nowMs - createdAtMs < RENEW_AFTER_MS;
    if (cached !== undefined && isCurrent) return cached;
    const before = cached;
    createdAtMs = nowMs;
    cached = create().catch((error: unknown) => {
      // Keep using the old certificate while the manager is unavailable.
      cached = before;
      if (before === undefined) throw error;
      return before;
    });
    return cached;
  };
}
