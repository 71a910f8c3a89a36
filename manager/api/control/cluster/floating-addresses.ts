import type { AddressStatus } from '../../../../shared/gen/shoal/v1/address.ts';
import type { Cluster, ClusterSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { publicAddressesOf } from '../../../../shared/model/node/public-addresses.ts';
import { invalid } from '../../../model/errors.ts';
import { apiTokenOf } from '../../../model/routes/dns-credentials.ts';
import type { ReadView } from '../../../store/types.ts';

/** Throws ShoalError if an address belongs to a node, or if its secret is missing or unusable. */
export function checkAddressUse(view: ReadView, spec: ClusterSpec, before: ClusterSpec): void {
  for (const { address, provider, secret } of spec.floating?.addresses ?? []) {
    if (secret !== '') apiTokenOf(view, { secret }, `address ${address}`);
    if (before.floating?.addresses.some((one) => one.address === address)) continue;
    // Providers advise configuring their floating addresses on every server.
    const owner = [...view.sorted('node')].find((node) =>
      [
        node.status?.address,
        node.description?.dataPathAddress,
        ...publicAddressesOf(node),
        ...((provider === '' && node.description?.inventory?.addresses) || []),
      ].includes(address),
    );
    if (owner !== undefined)
      throw invalid(
        `${address} is an address of node ${owner.description?.hostname || owner.id}: choose an address that no machine uses`,
      );
  }
}

/** Returns the statuses for a new spec. An address with new settings is not active until the leader has confirmed them. */
export function addressStatusesFor(stored: Cluster, spec: ClusterSpec): AddressStatus[] {
  return stored.floating.map((status) => {
    const settingsIn = (one: ClusterSpec | undefined) =>
      one?.floating?.addresses.find(({ address }) => address === status.address);
    const isSame = sameValue(settingsIn(stored.spec), settingsIn(spec));
    return isSame ? status : { ...status, isActive: false };
  });
}
