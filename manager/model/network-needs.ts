import type { Node, TaskSpec } from '../../shared/gen/shoal/v1/objects.ts';
import { allowedServices } from '../../shared/model/allow-from.ts';
import { isBridgedToo } from '../../shared/model/bridged.ts';
import { FEATURE_MISSING, type NetworkFeature } from '../../shared/model/network-features.ts';
import { isEncrypted } from '../../shared/model/network-options.ts';
import { isNodeLocal } from '../../shared/model/node-local.ts';
import type { ReadView } from '../store/types.ts';

type Wired = Readonly<{
  spec?: Pick<TaskSpec, 'networks'> | undefined;
  serviceId?: string;
  networks: readonly Readonly<{ networkId: string }>[];
}>;

/** What a host must be able to do for the networks of this task. */
export function networkNeeds(
  store: Pick<ReadView, 'get'>,
  { spec: task, networks, serviceId = '' }: Wired,
): NetworkFeature[] {
  const needs = new Set<NetworkFeature>(isBridgedToo(task?.networks) ? ['bridge'] : []);
  for (const { networkId } of networks) {
    const spec = store.get('network', networkId)?.spec;
    if (isNodeLocal(spec)) needs.add('node-local');
    // Clients by IPv4 reach published services on hosts without IPv6 all the same.
    if (spec?.ipv6 && !spec.ingress) needs.add('ipv6');
    if (isEncrypted(spec?.driverOptions)) needs.add('encrypted');
    const service = store.get('service', serviceId)?.spec;
    if (service && spec && !spec.ingress && allowedServices(service.labels, spec.labels)) {
      needs.add('allow-from');
    }
  }
  return [...needs];
}

/** In words for people; undefined when the node can do all of it. */
export function missingFeature(
  node: Node | undefined,
  needs: readonly NetworkFeature[],
): string | undefined {
  const has = node?.description?.networkFeatures ?? [];
  const missing = needs.find((feature) => !has.includes(feature));
  return missing && FEATURE_MISSING[missing];
}
