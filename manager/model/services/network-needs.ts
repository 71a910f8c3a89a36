import type { NetworkCapability } from '../../../shared/model/network/capabilities.ts';
import { isEncrypted } from '../../../shared/model/network/network-options.ts';
import type { ReadView } from '../../store/types.ts';

type AttachedTask = Readonly<{
  networks: readonly Readonly<{ networkId: string }>[];
}>;

/** Returns the network capabilities that a node needs in order to run a task. */
export function networkNeeds(
  store: Pick<ReadView, 'get'>,
  { networks }: AttachedTask,
): NetworkCapability[] {
  const needs = new Set<NetworkCapability>();
  for (const { networkId } of networks) {
    const spec = store.get('network', networkId)?.spec;
    // The ingress network does not require IPv6 support, because IPv4 clients can still reach published services on a
    // node without IPv6.
    if (spec?.ipv6 && !spec.ingress) needs.add('ipv6');
    if (isEncrypted(spec?.driverOptions)) needs.add('encrypted');
  }
  return [...needs];
}
