import type { AssignedAddress } from '../../../shared/gen/shoal/v1/address.ts';
import type { Cluster } from '../../../shared/gen/shoal/v1/objects.ts';

/** Returns the floating addresses without the fields that nodes do not act on, because each change is sent to all nodes. */
export function assignedAddresses(cluster: Cluster | undefined): AssignedAddress[] {
  return (cluster?.spec?.floating?.addresses ?? []).map((spec) => {
    const status = cluster?.floating.find(({ address }) => address === spec.address);
    return {
      spec: { ...spec, secret: '' },
      status: status && { ...status, isActive: false, problem: '' },
    };
  });
}
