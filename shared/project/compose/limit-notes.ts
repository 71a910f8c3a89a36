import { ambiguousLinks } from './aliases.ts';
import { clearsEntrypoint } from './read-process.ts';
import { Entry, type Tree } from './reader.ts';

/** Returns warnings for values whose Compose meaning a service spec cannot express, by their path in the file. */
export function limitNotes(tree: Tree): Readonly<{ path: string; text: string }>[] {
  const services = new Entry(tree, '').at('services');
  if (!services.isGiven) return [];
  const networks = new Entry(tree, '').at('networks');
  return [
    ...(networks.isGiven ? networks.entries : [])
      .flatMap(([, network]) => unusedPools(network))
      .map(({ path }) => ({ path, text: 'has no effect, because enable_ipv6 is not true' })),
    ...ambiguousLinks(services).map(({ path }) => ({
      path,
      text: 'has no effect in a cluster, because the alias also refers to another service: use the service name',
    })),
    ...services.entries
      .filter(([, service]) => clearsEntrypoint(service) && !service.at('command').isGiven)
      .map(([, service]) => ({
        path: service.at('entrypoint').path,
        text: "has no effect in a cluster without a command: set command to the image's command",
      })),
  ];
}

/** Returns the IPv6 entries of a network's `ipam.config` if the network has no IPv6. Docker ignores them. */
export function unusedPools(network: Entry): readonly Entry[] {
  const [ipv6, pools] = [network.at('enable_ipv6'), network.at('ipam').at('config')];
  if (!pools.isGiven || (ipv6.isGiven && ipv6.flag)) return [];
  return pools.list.filter((pool) => String(pool.at('subnet').value).includes(':'));
}
