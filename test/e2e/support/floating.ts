import type { FloatingAddressJson } from '../../../shared/docker/api/floating-addresses.ts';
import { type Host, type TestCluster, until } from './cluster.ts';

export const FLOATING_PATH = '/cluster/floating-addresses';

/** Returns an unused address on the cluster's link. */
export function floatingAddressOf(cluster: TestCluster): string {
  return cluster.host(1).address.replace(/\d+$/, '200');
}

/** Waits until an address is active on a host that `isWanted` accepts, and returns that host. */
export function holderOf(
  cluster: TestCluster,
  manager: Host,
  address: string,
  isWanted: (host: Host) => boolean = () => true,
): Promise<Host> {
  return until(`a holder of ${address}`, async () => {
    const { body, text } = await cluster.api(manager, 'GET', FLOATING_PATH);
    const found = (body as FloatingAddressJson[]).find(({ Address }) => Address === address);
    const holder = cluster.hosts.find(({ name }) => name === found?.Holder?.Hostname);
    if (found?.State === 'active' && holder && isWanted(holder)) return holder;
    throw new Error(text);
  });
}

/** Returns the names of the hosts that have an address on one of their links. */
export async function hostsWith(cluster: TestCluster, address: string): Promise<string[]> {
  const lists = await Promise.all(
    cluster.hosts.map((host) => cluster.exec(host, 'ip', 'address', 'show', 'to', address)),
  );
  return cluster.hosts.filter((_, at) => lists[at]?.stdout).map(({ name }) => name);
}
