import type { Clock } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { CertificateAuthorityService } from '../../../../shared/gen/shoal/v1/ca.ts';
import { IdentityHolder, type TlsIdentity } from '../../../../shared/pki/identity.ts';
import { clusterCredentials, openChannel, unary } from '../../../../shared/rpc/io/client.ts';
import type { ReachedManager } from '../types.ts';

const TIMEOUT_MS = 3_000;

/**
 * Checks that each manager is reachable and reads its clock, using the same kind of connection as this host's session.
 */
export function reachManagers(
  addresses: readonly string[],
  identity: TlsIdentity,
  clock: Clock,
  signal: AbortSignal,
): Promise<ReachedManager[]> {
  return Promise.all(addresses.map((address) => reach(address, identity, clock, signal)));
}

async function reach(
  address: string,
  identity: TlsIdentity,
  clock: Clock,
  signal: AbortSignal,
): Promise<ReachedManager> {
  const channel = openChannel(address, clusterCredentials(new IdentityHolder(identity)));
  const query = () =>
    unary(
      channel,
      CertificateAuthorityService.getRootCertificate,
      {},
      { signal, deadlineMs: TIMEOUT_MS },
    );
  try {
    // The first call also opens the connection, which would distort the round-trip time, so it is not measured.
    await query();
    const sentAtMs = clock.monotonicMs();
    const { atMs } = await query();
    const elapsedMs = clock.monotonicMs() - sentAtMs;
    if (atMs === undefined) return { address };
    return { address, clockAheadMs: atMs - (clock.now() - elapsedMs / 2), errorMs: elapsedMs / 2 };
  } catch (error) {
    signal.throwIfAborted();
    return { address, error: messageOf(error) };
  } finally {
    channel.close();
  }
}
