import { withoutPrefix } from '../../shared/model/cidr.ts';
import { HOST_GATEWAY } from '../../shared/model/host-gateway.ts';
import type { Wiring } from '../network/types.ts';

/** What the host itself resolves names by: the texts of its /etc/resolv.conf and /etc/hosts. */
export type HostNameFiles = Readonly<{ resolvConf: string; hosts: string }>;

/** What a container itself asks for; what is empty is as the host has it. */
export type NameOptions = Readonly<{
  nameservers?: readonly string[];
  search?: readonly string[];
  options?: readonly string[];
}>;

/** How many dots make a name complete. Docker's: service names have none, and shall not be tried with suffixes first. */
const NDOTS = 'ndots:0';

/**
 * As Docker's: on a network of its own a container asks the built-in name server alone, so that no resolver gets past it;
 * suffixes and options are its own, else the host's. Elsewhere it asks what the host asks. `direct`: servers that only the
 * container can ask.
 */
export function resolvConf(
  { nameservers = [], search = [], options = [] }: NameOptions,
  wiring: Wiring | undefined,
  host: HostNameFiles,
  direct: readonly string[] = [],
): string {
  const isPlain = nameservers.length + search.length + options.length === 0;
  if (wiring === undefined && isPlain) return host.resolvConf;
  const ofHost = readResolvConf(host.resolvConf);
  const [servers, required] =
    wiring === undefined
      ? [nameservers.length > 0 ? nameservers : ofHost.nameservers, []]
      : [[...wiring.nameservers, ...direct], [NDOTS]];
  const suffixes = (search.length > 0 ? search : ofHost.search).filter((suffix) => suffix !== '.');
  const chosen = options.length > 0 ? options : ofHost.options;
  const missing = required.filter(() => !chosen.some((option) => option.startsWith('ndots:')));
  const all = [...chosen, ...missing];
  return lines([
    ...servers.map((server) => `nameserver ${server}`),
    ...(suffixes.length > 0 ? [`search ${suffixes.join(' ')}`] : []),
    ...(all.length > 0 ? [`options ${all.join(' ')}`] : []),
  ]);
}

/**
 * `gateway` is the host's address as containers reach it. `host`: for a container in the host's network, which sees the
 * host's names.
 */
export function hostsFile(
  extraHosts: readonly string[],
  hostname: string,
  gateway: string,
  wiring: Wiring | undefined,
  host: HostNameFiles | undefined,
): string {
  // Swarm's form of an extra host: "IP name [alias...]".
  const extra = extraHosts.map((entry) => {
    const [address = '', ...names] = entry.trim().split(/\s+/);
    return `${address === HOST_GATEWAY ? gateway : address}\t${names.join(' ')}`;
  });
  if (host !== undefined) return lines([host.hosts.trimEnd(), ...extra]);
  const interfaces = wiring?.interfaces ?? [];
  // Programs announce this address to their peers, who cannot reach the one on the ingress network.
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

/** A resolv.conf by its keywords; the last `search` or `domain` counts, as in the C libraries. */
function readResolvConf(text: string) {
  const [nameservers, options]: [string[], string[]] = [[], []];
  let search: string[] = [];
  for (const line of text.split('\n')) {
    const [keyword, ...words] = line
      .replace(/[#;].*/, '')
      .trim()
      .split(/\s+/);
    if (keyword === 'nameserver') nameservers.push(...words.slice(0, 1));
    else if (keyword === 'options') options.push(...words);
    else if (keyword === 'search' || keyword === 'domain') search = words;
  }
  return { nameservers, search, options };
}

function lines(texts: readonly string[]): string {
  return [...texts, ''].join('\n');
}
