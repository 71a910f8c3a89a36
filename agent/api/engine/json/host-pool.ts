import type { Cluster, HostPoolSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { flag, int64, struct } from '../../../../shared/json/codec.ts';
import { DEFAULT_HOST_POOL } from '../../../../shared/model/cluster/host-pool.ts';
import { rfc3339 } from './meta.ts';

/** Durations are nanoseconds, as elsewhere in the API. */
export const hostPoolSpec = struct<HostPoolSpec>({
  max: ['Max', int64],
  min: ['Min', int64],
  maxAdding: ['Adding', int64],
  pendingNs: ['Pending', int64],
  joinWithinNs: ['JoinWithin', int64],
  idleNs: ['Idle', int64],
  coolDownNs: ['CoolDown', int64],
  pack: ['Pack', flag],
});

/** Returns the host pool's settings and the state of each host. */
export function hostPoolJson({ spec, hostPool }: Cluster): Record<string, unknown> {
  return {
    ...(hostPoolSpec.encode(spec?.hostPool ?? DEFAULT_HOST_POOL) as object),
    Note: hostPool?.note ?? '',
    GivenUp: hostPool?.givenUp ?? 0,
    Hosts: (hostPool?.hosts ?? []).map(({ name, state, sinceMs, nodeId, reason, error }) => ({
      Name: name,
      State: state,
      Since: rfc3339(sinceMs),
      NodeID: nodeId,
      Reason: reason,
      Error: error,
    })),
  };
}
