import type { TaskSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { isAlsoOnBridge } from '../../../shared/model/network/bridged.ts';
import { isEncrypted } from '../../../shared/model/network/network-options.ts';
import { isNodeLocal } from '../../../shared/model/network/node-local.ts';
import type { NetworkCapability } from '../../../shared/version-gates/table.ts';
import type { ReadView } from '../../store/types.ts';
import { allowedServices } from './allow-from.ts';

type AttachedTask = Readonly<{
  spec?: Pick<TaskSpec, 'networks'> | undefined;
  serviceId?: string;
  networks: readonly Readonly<{ networkId: string }>[];
}>;

/** Returns the network capabilities that a node needs in order to run a task. */
export function networkNeeds(
  store: Pick<ReadView, 'get'>,
  { spec: task, networks, serviceId = '' }: AttachedTask,
): NetworkCapability[] {
  const needs = new Set<NetworkCapability>(isAlsoOnBridge(task?.networks) ? ['bridge'] : []);
  for (const { networkId } of networks) {
    const spec = store.get('network', networkId)?.spec;
    if (isNodeLocal(spec)) needs.add('node-local');
    // The ingress network does not require IPv6 support, because IPv4 clients can still reach published services on a
    // node without IPv6.
    if (spec?.ipv6 && !spec.ingress) needs.add('ipv6');
    if (isEncrypted(spec?.driverOptions)) needs.add('encrypted');
    const service = store.get('service', serviceId)?.spec;
    if (service && spec && !spec.ingress && allowedServices(service.labels, spec.labels)) {
      needs.add('allow-from');
    }
  }
  return [...needs];
}
