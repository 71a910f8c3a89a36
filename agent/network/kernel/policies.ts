import type { Endpoint, ServiceVip } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { addressIn, type Family } from '../model/family.ts';
import { hash32 } from '../model/hash.ts';
import { CONTAINER_LINK_PREFIX, GATEWAY_LINK } from '../model/names.ts';
import type { NetworkSlice } from '../model/view.ts';

// Network policies control which services can connect to each other. They are enforced on the destination task's host.
// There, a packet has the source task's address, whether or not it was sent to a VIP.

/** Reports whether any service on this network restricts which services can connect to it. */
export function isGuarded({ network, vips }: NetworkSlice): boolean {
  return network.spec?.ingress !== true && vips.some(({ allowFrom }) => allowFrom !== undefined);
}

/**
 * Returns a network's current state `now`, plus the removed services from `before` whose tasks are still stopping.
 * Until those tasks are gone, the services' network policies and their access to other services still apply. The
 * services' VIPs are cleared, because the addresses may have been reassigned.
 */
export function withEndingServices(before: NetworkSlice, now: NetworkSlice): NetworkSlice {
  if (!isGuarded(before)) return now;
  const present = new Set(now.vips.map(({ serviceId }) => serviceId));
  const withTasks = new Set(now.endpoints.map(({ serviceId }) => serviceId));
  const ending = before.vips.filter(
    ({ serviceId }) => !present.has(serviceId) && withTasks.has(serviceId),
  );
  return ending.length === 0 ? now : { ...now, vips: [...now.vips, ...ending.map(withoutAddress)] };
}

/**
 * Clears a service's VIPs. Returns the same object if they are already empty, because changes to a network are detected
 * by object identity.
 */
function withoutAddress(vip: ServiceVip): ServiceVip {
  return vip.address || vip.address6 ? { ...vip, address: '', address6: undefined } : vip;
}

/** Names of the sets that the policy chain uses. */
export const POLICY_SETS = ['guarded', 'allowed', 'peers'] as const;

export function policySets({ addressType }: Family): string[] {
  return [
    `map guarded { type ${addressType} : mark; }`,
    `set allowed { type mark . ${addressType}; }`,
    `set peers { type ${addressType}; }`,
  ];
}

/**
 * Returns the chain that enforces network policies. It checks every packet to a task, so a policy change also ends
 * existing connections. Packets from an unknown source are dropped rather than rejected, so that the client
 * retransmits. A later packet may be allowed once this host has received the sender's address from the managers.
 */
export function policyChain({ ip }: Family, refuse: string) {
  return {
    name: 'judge',
    hook: 'type filter hook forward priority 5',
    rules: [
      `iifname "${GATEWAY_LINK}" accept`,
      `oifname != "${CONTAINER_LINK_PREFIX}*" accept`,
      'ct direction reply accept',
      'meta mark set 0',
      `meta mark set ${ip} daddr map @guarded`,
      'meta mark 0 accept',
      `meta mark . ${ip} saddr @allowed accept`,
      `${ip} saddr @peers goto ${refuse}`,
      'drop',
    ],
  };
}

/** Returns the elements of the policy sets for this host's tasks. */
export function policyElements(
  { vips, endpoints }: NetworkSlice,
  family: Family,
  locals: readonly Readonly<{ address: string; serviceId: string }>[],
): Record<(typeof POLICY_SETS)[number], Map<string, string>> {
  const [guarded, allowed, peers] = [1, 2, 3].map(() => new Map<string, string>()) as [
    Map<string, string>,
    Map<string, string>,
    Map<string, string>,
  ];
  const policies = new Map<string, ServiceVip>();
  for (const vip of vips) if (vip.allowFrom !== undefined) policies.set(vip.serviceId, vip);
  const here = new Set<string>();
  for (const { address, serviceId } of locals) {
    if (!policies.has(serviceId)) continue;
    here.add(serviceId);
    guarded.set(address, String(markOf(serviceId)));
  }
  const senders = new Map<string, string[]>();
  for (const endpoint of endpoints) {
    const address = addressIn(family, endpoint);
    if (address === '') continue;
    peers.set(address, '');
    addTo(senders, endpoint, address);
  }
  for (const id of here) {
    const names = new Set(policies.get(id)?.allowFrom?.services);
    // Tasks of the same service can always connect to each other, because they may form a cluster.
    const open = vips.filter(
      ({ serviceId, serviceName }) => serviceId === id || names.has(serviceName),
    );
    for (const { serviceId } of open) {
      for (const address of senders.get(serviceId) ?? []) {
        allowed.set(`${markOf(id)} . ${address}`, '');
      }
    }
  }
  return { guarded, allowed, peers };
}

function addTo(senders: Map<string, string[]>, { serviceId }: Endpoint, address: string): void {
  const known = senders.get(serviceId);
  if (known === undefined) senders.set(serviceId, [address]);
  else known.push(address);
}

/** Returns a service's packet mark. It is never 0, which means no policy. */
function markOf(serviceId: string): number {
  return hash32(serviceId) || 1;
}
