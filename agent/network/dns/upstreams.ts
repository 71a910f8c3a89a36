import { CONTAINER_NAMESERVER } from '../model/names.ts';
import type { DnsAnswer } from './directory.ts';
import { parseResolvConf } from './resolv-conf.ts';

/** A DNS server, and the network namespace to query it from. Without `netnsPath`, it is queried from the host's namespace. */
export type Upstream = Readonly<{ address: string; netnsPath?: string }>;

/** Docker and the C libraries use at most this many servers. */
const MAX_SERVERS = 3;

/** Returns the servers in the host's resolv.conf. As in Docker 28, they are queried from the host's namespace. */
export function hostUpstreams(resolvConf: string): Upstream[] {
  const servers = new Set(parseResolvConf(resolvConf).nameservers);
  return [...servers].slice(0, MAX_SERVERS).map((address) => ({ address }));
}

/**
 * Returns the DNS servers that a container was given with `--dns`, or undefined if it uses the host's servers. They are
 * queried from the container's namespace.
 */
export function containerUpstreams(
  { nameservers }: Extract<DnsAnswer, { kind: 'forward' }>,
  netnsPath: string,
): Upstream[] | undefined {
  return nameservers
    ?.filter((address) => address !== CONTAINER_NAMESERVER)
    .slice(0, MAX_SERVERS)
    .map((address) => ({ address, netnsPath }));
}
