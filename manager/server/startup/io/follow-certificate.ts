import { watch, watchFile } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { IdentityHolder } from '../../../../shared/pki/identity.ts';
import { IDENTITY_FILE, readIdentity } from '../../../../shared/pki/io/identity-files.ts';
import type { Store } from '../../../store/store.ts';

const POLL_CERTIFICATE_MS = 1_000;

/** Reloads the certificate when the agent renews it. New connections then use the new certificate. */
export function followCertificate(
  {
    identity,
    store,
    log,
  }: Readonly<{ identity: IdentityHolder; store: Pick<Store, 'cluster'>; log: Log }>,
  dir: string,
  kek: Uint8Array | undefined,
): void {
  const read = () => {
    const current = store.cluster()?.unlockKey;
    readIdentity(dir, current !== undefined && current.length > 0 ? current : kek).then(
      (fresh) => identity.replace(fresh),
      (error) => log.error('cannot read the renewed node certificate', { error: messageOf(error) }),
    );
  };
  try {
    watch(dir, { persistent: false }, (_event, file) => {
      if (file === IDENTITY_FILE) read();
    });
  } catch (error) {
    // Fall back to polling, because the kernel's inotify limits are shared by all processes of a user.
    log.warn('cannot watch the node certificate for changes, polling it every second', {
      error: messageOf(error),
    });
    watchFile(join(dir, IDENTITY_FILE), { interval: POLL_CERTIFICATE_MS }, read);
  }
}
