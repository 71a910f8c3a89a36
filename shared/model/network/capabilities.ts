import type { Node } from '../../gen/shoal/v1/objects.ts';

/** The network features that depend on the host's kernel and programs, by their name in `NodeDescription.networkFeatures`. */
export const NETWORK_CAPABILITIES = {
  ipv6: { title: 'IPv6 networks', remedy: 'enable IPv6 in its kernel' },
  encrypted: {
    title: 'encrypted networks',
    remedy:
      'install wireguard-tools on the node, and also wireguard-go if its kernel lacks WireGuard',
  },
} as const;

export type NetworkCapability = keyof typeof NETWORK_CAPABILITIES;

/** Returns the error message for the first capability in `needs` that the node lacks, or undefined if it has them all. */
export function missingCapability(
  { id, description }: Node,
  needs: readonly NetworkCapability[],
): string | undefined {
  const missing = needs.find((need) => !description?.networkFeatures.includes(need));
  if (missing === undefined) return undefined;
  const { title, remedy } = NETWORK_CAPABILITIES[missing];
  const reason =
    description === undefined
      ? 'has not connected yet; wait until it is ready'
      : `does not support them; ${remedy}`;
  return `cannot use ${title}: node ${description?.hostname || id} ${reason}`;
}
