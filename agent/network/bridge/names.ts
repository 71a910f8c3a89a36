import type { HostAttachment } from './types.ts';

/** The bridge of the network `bridge`, and the beginning of the others' names. */
export const DEFAULT_BRIDGE = 'shoal0';
export const BRIDGE_PREFIX = 'shoal-';
/** What filters of other tools must let pass. */
export const BRIDGE_LINKS = 'shoal*';
/** Containers' namespaces under /run/netns. */
export const CONTAINER_NAMESPACE_PREFIX = 'sw-c-';
const CONTAINER_LINK_PREFIX = 'veth';
/** Earlier versions added this address to the host's `lo` for their DNS server. */
export const LEGACY_DNS_ADDRESS = '169.254.65.1';

export function bridgeOf(networkId: string): string {
  return BRIDGE_PREFIX + networkId.slice(0, 8);
}

export function isOwnBridge(link: string): boolean {
  return link === DEFAULT_BRIDGE || link.startsWith(BRIDGE_PREFIX);
}

export function containerNamespace(containerId: string): string {
  return CONTAINER_NAMESPACE_PREFIX + containerId.slice(0, 12);
}

export function namespaceOf(attachment: HostAttachment): string {
  return attachment.sharedNamespace ?? containerNamespace(attachment.containerId);
}

/** The host's end of a container's link. From the endpoint: a restarted container never meets its former link. */
export function hostLinkOf(endpointId: string): string {
  return CONTAINER_LINK_PREFIX + endpointId.slice(0, 10);
}
