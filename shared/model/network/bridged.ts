/**
 * Reports whether a service combines the node-local `bridge` network with cluster networks. Each of its tasks then gets
 * an additional interface for external traffic. `bridge` alone is equivalent to no network.
 */
export function isAlsoOnBridge(networks: readonly Readonly<{ target: string }>[] = []): boolean {
  return networks.length > 1 && networks.some(({ target }) => target === 'bridge');
}
