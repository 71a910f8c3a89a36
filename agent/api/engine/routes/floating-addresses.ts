import type { FloatingAddressJson } from '../../../../shared/docker/api/floating-addresses.ts';
import { AddressStatus, type FloatingAddress } from '../../../../shared/gen/shoal/v1/address.ts';
import { exact, text } from '../../../../shared/json/codec.ts';
import { SUSPENDED_ADDRESS_TEXT } from '../../../../shared/model/network/floating-address.ts';
import { canonicalIp } from '../../../../shared/model/node/public-addresses.ts';
import { type Call, empty, HttpError, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { changeCluster, readCluster } from './cluster.ts';

type Deps = Pick<EngineDeps, 'access' | 'membership'>;

export const floatingAddressJson = exact<Omit<FloatingAddress, 'suspended'>>({
  address: ['Address', text],
  provider: ['Provider', text],
  secret: ['Secret', text],
});

/** Routes for floating addresses. Docker has no equivalent. */
export function floatingAddressRoutes(deps: Deps): Route[] {
  const change = async (call: Call, next: (all: FloatingAddress[]) => FloatingAddress[]) => {
    await changeCluster(deps, call, ({ floating }) => ({
      floating: { addresses: next(floating?.addresses ?? []) },
    }));
    return empty();
  };
  return [
    ['GET /cluster/floating-addresses', (call) => list(deps, call)],
    [
      'POST /cluster/floating-addresses',
      async (call) => {
        const given = floatingAddressJson.decode(await call.json(), '');
        // An invalid address stays as it is, and the managers reject it.
        const address = canonicalIp(given.address) ?? given.address;
        const added = { ...given, address, suspended: false };
        return change(call, (all) => {
          const at = all.findIndex((one) => one.address === address);
          return at < 0 ? [...all, added] : all.with(at, added);
        });
      },
    ],
    [
      'DELETE /cluster/floating-addresses/{address}',
      (call) =>
        change(call, (all) => {
          const given = call.params.address ?? '';
          const kept = all.filter(({ address }) => address !== canonicalIp(given));
          if (kept.length < all.length) return kept;
          throw new HttpError(404, `floating address ${given.slice(0, 50)} not found`);
        }),
    ],
  ];
}

async function list(deps: Deps, call: Call): Promise<Reply> {
  const { spec, floating } = await readCluster(deps, call);
  const ids = floating
    .flatMap(({ holderId, previousId }) => [holderId, previousId])
    .filter(Boolean);
  const control = deps.access.control(call.caller, call.reads);
  const nodes = ids.length > 0 ? (await control.list('node', { ids }, call.signal)).objects : [];
  const nodeOf = (ID: string) => ({
    ID,
    Hostname: nodes.find(({ id }) => id === ID)?.description?.hostname || ID,
  });
  const entryOf = ({ address, provider, secret, suspended }: FloatingAddress) => {
    const status = floating.find((one) => one.address === address) ?? AddressStatus.fromPartial({});
    const entry: FloatingAddressJson = {
      Address: address,
      Provider: provider,
      Secret: secret,
      State: suspended ? 'suspended' : stateOf(status),
      ...(status.isActive && { Holder: nodeOf(status.holderId) }),
      ...(status.previousId !== '' && { Previous: nodeOf(status.previousId) }),
      Problem: suspended ? SUSPENDED_ADDRESS_TEXT : status.problem,
    };
    return entry;
  };
  return json((spec?.floating?.addresses ?? []).map(entryOf));
}

function stateOf(status: AddressStatus): FloatingAddressJson['State'] {
  if (status.problem !== '') return 'failing';
  if (!status.isClaimed) return 'pending';
  return status.isActive && status.nextId === '' && status.previousId === '' ? 'active' : 'moving';
}
