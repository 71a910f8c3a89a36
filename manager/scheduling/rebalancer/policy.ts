// Selects the services that are rebalanced automatically, and their policies.

import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import { canRunTwice, updateOrderOf } from '../../../shared/model/http/update-order.ts';
import { usesHostNetwork } from '../../../shared/model/network/host-network.ts';
import { taskSpecOf } from '../../../shared/model/volume/kept-mounts.ts';
import {
  DEFAULT_POLICY,
  isRebalancingOff,
  type RebalancePolicy,
  rebalancePolicyOf,
} from '../../model/services/rebalance-labels.ts';
import { isStateful } from '../../model/volumes/task-data.ts';

/** Returns the policy of a service's labels, or the default one, or undefined if its tasks move only on request. */
export function policyOf(service: Service): RebalancePolicy | undefined {
  const own = rebalancePolicyOf(service.spec?.labels ?? {});
  return own ?? (exclusionOf(service) === undefined ? DEFAULT_POLICY : undefined);
}

/** Returns why the default policy does not apply to a service, or undefined if it does. */
export function exclusionOf(service: Service): string | undefined {
  const { spec, automaticRebalancing } = service;
  if (spec?.mode?.$case !== 'replicated') return 'it is not a replicated service';
  if (isRebalancingOff(spec.labels)) return 'its label shoal.rebalance-after is never';
  const ports = spec.endpoint?.ports ?? [];
  if (ports.length === 0 && routesOfSpec(spec).length === 0)
    return 'it has no route and no published port';
  if (isStateful(service, taskSpecOf(service))) return 'it has data or an availability group';
  const task = { spec: spec.task, ports, serviceLabels: spec.labels };
  if (updateOrderOf(service, false) === 'stop-first' || !canRunTwice(task))
    return 'its tasks cannot start before their predecessors stop';
  if (usesHostNetwork(spec.task) || ports.some(({ protocol }) => (protocol || 'tcp') !== 'tcp'))
    return 'its connections cannot be checked';
  return automaticRebalancing ? undefined : 'its tasks predate automatic rebalancing';
}
