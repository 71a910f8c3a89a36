import { withoutPrefix } from '../../../shared/model/network/cidr.ts';
import { HOST_GATEWAY } from '../../../shared/model/network/host-gateway.ts';
import { BRIDGE_ID } from '../../network/bridge/definitions.ts';
import {
  formatResolvConf,
  isLoopbackServer,
  parseResolvConf,
  type ResolvConf,
} from '../../network/dns/resolv-conf.ts';
import { CONTAINER_NAMESERVER, EGRESS_NETWORK } from '../../network/model/names.ts';
import type { TaskNetworking } from '../../network/model/types.ts';

/** The contents of the host's /etc/resolv.conf and /etc/hosts. */
export type HostNameFiles = Readonly<{
  resolvConf: string;
  hosts: string;
  /**
   * The content of systemd-resolved's file that lists the upstream DNS servers. Set if /etc/resolv.conf only names the
   * systemd-resolved stub.
   */
  upstreamResolvConf?: string;
}>;

/** A container's own DNS settings. Empty settings are inherited from the host. */
export type NameOptions = Readonly<{
  nameservers?: readonly string[] | undefined;
  search?: readonly string[] | undefined;
  options?: readonly string[] | undefined;
  /** The container has `--link` aliases, which only the embedded DNS server resolves. */
  hasLinks?: boolean;
}>;

/** Docker's ndots setting. Service names have no dots and should be looked up before the search domains are tried. */
const NDOTS = 'ndots:0';

/**
 * Returns a container's resolv.conf. The container's own settings replace those of the host. As in Docker, the file lists the real
 * servers on the default bridge and in the host's network, and the embedded DNS server on all other networks.
 */
export function resolvConf(
  own: NameOptions,
  networking: TaskNetworking | undefined,
  host: HostNameFiles,
): string {
  const { nameservers = [], search = [], options = [], hasLinks = false } = own;
  const merged = (inherited: ResolvConf): ResolvConf => ({
    nameservers: nameservers.length > 0 ? nameservers : inherited.nameservers,
    search: (search.length > 0 ? search : inherited.search).filter((suffix) => suffix !== '.'),
    options: options.length > 0 ? options : inherited.options,
  });
  const ofHost = parseResolvConf(host.resolvConf);
  if (networking === undefined) {
    const isPlain = nameservers.length + search.length + options.length === 0;
    return isPlain ? host.resolvConf : formatResolvConf(merged(ofHost));
  }
  if (isOnlyOnDefaultBridge(networking) && !hasLinks) {
    const upstream = host.upstreamResolvConf ? parseResolvConf(host.upstreamResolvConf) : ofHost;
    const direct = merged(reachableFrom(networking, upstream));
    // If the container can reach none of the host's DNS servers, Docker falls back to Google's public DNS. Shoal falls
    // back to its embedded DNS server instead, which can reach the host's servers.
    if (direct.nameservers.length > 0) return formatResolvConf(direct);
  }
  return formatEmbedded({ ...merged(ofHost), nameservers: networking.nameservers });
}

/** Returns the resolv.conf of a running container after it has joined a user-defined network. */
export function withEmbeddedServer(current: string): string {
  const parsed = parseResolvConf(current);
  if (parsed.nameservers[0] === CONTAINER_NAMESERVER) return current;
  return formatEmbedded({ ...parsed, nameservers: [CONTAINER_NAMESERVER] });
}

function formatEmbedded(file: ResolvConf): string {
  const hasNdots = file.options.some((option) => option.startsWith('ndots:'));
  return formatResolvConf(hasNdots ? file : { ...file, options: [...file.options, NDOTS] });
}

function isOnlyOnDefaultBridge({ interfaces }: TaskNetworking): boolean {
  const isDefault = ({ networkId = '' }) => networkId === BRIDGE_ID || networkId === EGRESS_NETWORK;
  return interfaces.length > 0 && interfaces.every(isDefault);
}

/**
 * Removes the DNS servers that a container cannot reach: loopback addresses, IPv6 addresses if the container has no
 * IPv6, and addresses with a zone (`%eth0`), which names an interface of the host.
 */
function reachableFrom({ interfaces }: TaskNetworking, file: ResolvConf): ResolvConf {
  const hasIpv6 = interfaces.some(({ address6 }) => address6);
  const isReachable = (server: string) =>
    !isLoopbackServer(server) && !server.includes('%') && (hasIpv6 || !server.includes(':'));
  return { ...file, nameservers: file.nameservers.filter(isReachable) };
}

/**
 * Returns a container's /etc/hosts. `gateway` is the address at which containers reach the host. Pass `host` for a
 * container in the host's network, which inherits the host's entries.
 */
export function hostsFile(
  extraHosts: readonly string[],
  hostname: string,
  gateway: string,
  networking: TaskNetworking | undefined,
  host: HostNameFiles | undefined,
): string {
  // Swarm formats an extra host as "IP name [alias...]".
  const extra = extraHosts.map((entry) => {
    const [address = '', ...names] = entry.trim().split(/\s+/);
    return `${address === HOST_GATEWAY ? gateway : address}\t${names.join(' ')}`;
  });
  if (host !== undefined) return lines([host.hosts.trimEnd(), ...extra]);
  const interfaces = networking?.interfaces ?? [];
  // Do not map the hostname to an address on the ingress network. Applications advertise their hostname's address to
  // peers, which could not reach it there.
  const reachable = interfaces.filter(({ isIngress }) => !isIngress);
  return lines([
    '127.0.0.1\tlocalhost',
    '::1\tlocalhost ip6-localhost ip6-loopback',
    'fe00::\tip6-localnet',
    'ff00::\tip6-mcastprefix',
    'ff02::1\tip6-allnodes',
    'ff02::2\tip6-allrouters',
    ...extra,
    ...(reachable.length > 0 ? reachable : interfaces)
      .flatMap(({ address, address6 }) => (address6 ? [address, address6] : [address]))
      .map((address) => `${withoutPrefix(address)}\t${hostname}`),
  ]);
}

function lines(texts: readonly string[]): string {
  return [...texts, ''].join('\n');
}
