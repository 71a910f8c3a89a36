import { sleep } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { NetworkSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { overlapWarnings } from '../../../../shared/model/network/host-routes.ts';
import { isNodeLocal } from '../../../../shared/model/network/node-local.ts';
import type { Call } from '../../http/http.ts';
import type { EngineDeps } from '../deps.ts';

type Deps = Pick<EngineDeps, 'access' | 'clock' | 'hostRoutes' | 'log'>;

/**
 * Maximum number of polls for the new network's subnets, which the leader allocates right after the network is created.
 */
const ALLOCATION_POLLS = 40;
const POLL_MS = 25;

/**
 * Returns warnings for the subnets of a new overlay network that overlap a route of a node. The ingress network is
 * exempt, because containers can still reach external addresses in its subnet. Never throws, because the network has
 * already been created.
 */
export async function subnetWarnings(
  deps: Deps,
  id: string,
  spec: NetworkSpec,
  { caller, signal }: Call,
): Promise<string[]> {
  if (spec.ingress || isNodeLocal(spec)) return [];
  const control = deps.access.control(caller);
  try {
    const { objects: nodes } = await control.list('node', {}, signal);
    // Nodes report their routes with a delay, so read this host's routes directly.
    const hosts = [
      await deps.hostRoutes(),
      ...nodes.flatMap(({ description }) => description ?? []),
    ];
    if (hosts.every(({ routes }) => routes.length === 0)) return [];
    for (let poll = 0; poll < ALLOCATION_POLLS; poll++) {
      const { ipam, allocationError } = await control.get('network', id, signal);
      const subnets = ipam.map(({ subnet }) => subnet);
      if (subnets.length > 0 || allocationError) return overlapWarnings(spec.name, subnets, hosts);
      await sleep(deps.clock, POLL_MS, signal);
    }
  } catch (error) {
    deps.log.debug('cannot check whether the subnets of a network overlap host routes', {
      id,
      error: messageOf(error),
    });
  }
  return [];
}
