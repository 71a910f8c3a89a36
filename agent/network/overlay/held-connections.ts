import type { Endpoint, ServiceVip } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Backend } from '../kernel/slots.ts';
import { addressIn, type Family, IPV4 } from '../model/family.ts';
import type { NetworkSlice } from '../model/view.ts';

/**
 * Maps each VIP or published port in the nftables set `WAKEUP_SET` to the ID of its service. Connections to these wait
 * until the service has a task.
 */
export type HeldServices = ReadonlyMap<string, string>;

const NOTHING: HeldServices = new Map();
const addresses = {
  4: new WeakMap<NetworkSlice, HeldServices>(),
  6: new WeakMap<NetworkSlice, HeldServices>(),
};
const ports = new WeakMap<NetworkSlice, HeldServices>();

/** Returns the ready backends of each service. */
export function readyByService(
  endpoints: readonly Endpoint[],
  family: Family = IPV4,
): Map<string, Backend[]> {
  const groups = new Map<string, Backend[]>();
  for (const endpoint of endpoints) {
    const { serviceId, taskId, ready } = endpoint;
    const address = addressIn(family, endpoint);
    if (!ready || address === '') continue;
    const group = groups.get(serviceId);
    if (group === undefined) groups.set(serviceId, [{ taskId, address }]);
    else group.push({ taskId, address });
  }
  return groups;
}

/** Returns a service's ingress ports, keyed as in the host's nftables table. */
export function publishedKeys({ ports: published }: ServiceVip) {
  return published
    .filter(({ publishMode, publishedPort }) => publishMode !== 'host' && publishedPort !== 0)
    .map((port) => ({
      key: `${port.protocol || 'tcp'} . ${port.publishedPort}`,
      targetPort: port.targetPort,
    }));
}

/** Returns the VIPs on a network whose services have no ready backend and hold connections until one starts. */
export function heldAddresses(slice: NetworkSlice, family: Family = IPV4): HeldServices {
  return memoize(addresses[family.version], slice, (vip) => {
    const address = addressIn(family, vip);
    return address === '' ? [] : [address];
  });
}

/** Returns the published ports of services that are holding connections. `slice` is the ingress network. */
export function heldPorts(slice: NetworkSlice | undefined): HeldServices {
  if (slice === undefined) return NOTHING;
  return memoize(ports, slice, (vip) =>
    publishedKeys(vip)
      .map(({ key }) => key)
      .filter((key) => /^(tcp|udp) /.test(key)),
  );
}

/**
 * Returns a network's services that hold connections until a task starts. The result is memoized per `slice`, because
 * it is requested several times a second.
 */
function memoize(
  memo: WeakMap<NetworkSlice, HeldServices>,
  slice: NetworkSlice,
  keysOf: (vip: ServiceVip) => readonly string[],
): HeldServices {
  const known = memo.get(slice);
  if (known !== undefined) return known;
  const held = heldBy(slice, keysOf);
  memo.set(slice, held);
  return held;
}

function heldBy(slice: NetworkSlice, keysOf: (vip: ServiceVip) => readonly string[]): HeldServices {
  const candidates = slice.vips.filter(({ hold }) => hold);
  if (candidates.length === 0) return NOTHING;
  const ready = readyByService(slice.endpoints);
  const held = new Map<string, string>();
  for (const vip of candidates) {
    if (ready.has(vip.serviceId)) continue;
    for (const key of keysOf(vip)) held.set(key, vip.serviceId);
  }
  return held;
}
