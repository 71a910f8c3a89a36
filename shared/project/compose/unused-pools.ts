import { Entry, type Tree } from './reader.ts';

/** Returns a warning for each entry of `ipam.config` that has no effect, by its path in the file. */
export function unusedPoolNotes(tree: Tree): Readonly<{ path: string; text: string }>[] {
  const networks = new Entry(tree, '').at('networks');
  return (networks.isGiven ? networks.entries : [])
    .flatMap(([, network]) => unusedPools(network))
    .map(({ path }) => ({ path, text: 'has no effect, because enable_ipv6 is not true' }));
}

/** Returns the IPv6 entries of a network's `ipam.config` if the network has no IPv6. Docker ignores them. */
export function unusedPools(network: Entry): readonly Entry[] {
  const [ipv6, pools] = [network.at('enable_ipv6'), network.at('ipam').at('config')];
  if (!pools.isGiven || (ipv6.isGiven && ipv6.flag)) return [];
  return pools.list.filter((pool) => String(pool.at('subnet').value).includes(':'));
}
