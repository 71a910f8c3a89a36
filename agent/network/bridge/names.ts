import type { HostAttachment } from './types.ts';

/** Name of the bridge device of the `bridge` network, and the name prefix of other bridge devices. */
export const DEFAULT_BRIDGE = 'shoal0';
export const BRIDGE_PREFIX = 'shoal-';
/** Pattern of the links that other tools' firewalls must allow. */
export const BRIDGE_LINKS = 'shoal*';
/** Name prefix of container namespaces under /run/netns. */
export const CONTAINER_NAMESPACE_PREFIX = 'sw-c-';
const CONTAINER_LINK_PREFIX = 'veth';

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

/**
 * Returns the host-side name of a container's link. It is derived from the endpoint ID, so it never collides with the
 * link of a previous run.
 */
export function hostLinkOf(endpointId: string): string {
  return CONTAINER_LINK_PREFIX + endpointId.slice(0, 10);
}
