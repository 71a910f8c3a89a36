export type ForwardingSettings = Readonly<{
  /** `ip-forward`: whether Shoal enables IP forwarding. */
  enable: boolean;
  /** `ip-forward-no-drop`: whether the host is allowed to forward traffic that does not belong to containers. */
  noDrop: boolean;
}>;

export type ForwardPolicy = 'accept' | 'drop';
/** The policy of the iptables chain FORWARD. The chain is missing after `nft flush ruleset`. */
export type ForwardChain = ForwardPolicy | 'missing';

/** The host's IP forwarding state for one address family. */
export type ForwardingState = Readonly<{
  isForwarding: boolean;
  /**
   * The current state of the FORWARD chain if Shoal has set its drop policy since the host booted, and undefined
   * otherwise.
   */
  ownChain: ForwardChain | undefined;
}>;

/**
 * Returns the policy to set on the FORWARD chain, and whether to enable IP forwarding after that.
 *
 * As in Docker, the drop policy is set only when Shoal enables forwarding. A host that already forwards therefore
 * remains a router, and an administrator can change the policy afterwards. Unlike Docker, Shoal restores its policy if
 * the chain was deleted, and reverts the policy when `ip-forward-no-drop` is set later.
 */
export function forwardingSteps(
  { enable, noDrop }: ForwardingSettings,
  { isForwarding, ownChain }: ForwardingState,
): Readonly<{ policy: ForwardPolicy | undefined; enable: boolean }> {
  if (!enable) return { policy: undefined, enable: false };
  if (noDrop) {
    return { policy: ownChain === undefined ? undefined : 'accept', enable: !isForwarding };
  }
  const mustDrop = !isForwarding || ownChain === 'missing';
  return { policy: mustDrop ? 'drop' : undefined, enable: !isForwarding };
}
