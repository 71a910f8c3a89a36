import type { AllowFrom, ServiceVip } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { LocalLink } from '../model/facts.ts';
import type { Family } from '../model/family.ts';
import { hash32 } from '../model/hash.ts';
import { CONTAINER_LINK_PREFIX, GATEWAY_LINK } from '../model/names.ts';
import type { NetworkSlice } from '../model/slice.ts';

// Network policies control which services can connect to each other. They are enforced on the destination task's host.
// There, a packet has the source task's address, whether or not it was sent to a VIP.

/** Names of the sets that the policy chain uses. */
export const POLICY_SETS = ['guarded', 'allowed', 'peers'] as const;

/** Name of the chain that enforces the policies. It returns to its caller if a packet is allowed. */
export const POLICY_CHAIN = 'judge';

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
    name: POLICY_CHAIN,
    rules: [
      `iifname "${GATEWAY_LINK}" return`,
      `oifname != "${CONTAINER_LINK_PREFIX}*" return`,
      'ct direction reply return',
      'meta mark set 0',
      `meta mark set ${ip} daddr map @guarded`,
      'meta mark 0 return',
      `meta mark . ${ip} saddr @allowed return`,
      `${ip} saddr @peers goto ${refuse}`,
      'drop',
    ],
  };
}

/** The network policy of a service that has tasks on this host. */
export type LocalPolicy = Readonly<{ mark: number; allowFrom: AllowFrom }>;

/**
 * Returns the policies that this host enforces on a network, by service id. If its proxy is attached, these are all of them,
 * because the destination's host sees only the proxy's address.
 */
export function localPolicies(
  slice: NetworkSlice,
  locals: readonly LocalLink[],
): Map<string, LocalPolicy> {
  const policies = new Map<string, LocalPolicy>();
  const isProxied = locals.some(({ diverted }) => diverted !== undefined);
  const own = locals.map(({ serviceId = '' }) => serviceId);
  for (const serviceId of isProxied ? [...own, ...slice.vips.keys()] : own) {
    const allowFrom = slice.policySubject(serviceId)?.allowFrom;
    if (allowFrom === undefined || policies.has(serviceId)) continue;
    policies.set(serviceId, { mark: markOf(serviceId), allowFrom });
  }
  return policies;
}

/** Returns the marks of the policies that allow connections from the tasks of `sender`. */
export function admittingMarks(
  policies: ReadonlyMap<string, LocalPolicy>,
  sender: ServiceVip | undefined,
): number[] {
  if (sender === undefined) return [];
  const marks: number[] = [];
  for (const [serviceId, { mark, allowFrom }] of policies) {
    // Tasks of the same service can always connect to each other, because they may form a cluster.
    const isOwn = serviceId === sender.serviceId;
    if (isOwn || allowFrom.services.includes(sender.serviceName)) marks.push(mark);
  }
  return marks;
}

/** Returns a service's packet mark. It is never 0, which means no policy. */
function markOf(serviceId: string): number {
  return hash32(serviceId) || 1;
}
