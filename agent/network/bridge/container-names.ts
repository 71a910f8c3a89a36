import {
  type DnsAnswer,
  externalAnswer,
  type NameSource,
  reverseAddress,
} from '../dns/directory.ts';

/** The TTL is short because a restarted container can get a different address. */
const TTL_SECONDS = 3;

/** Address filters by DNS record type. */
const RECORDS: Readonly<Record<string, (address: string) => boolean>> = {
  A: (address) => !address.includes(':'),
  AAAA: (address) => address.includes(':'),
  ANY: () => true,
};

/** The DNS-related settings of a container on host-local networks. */
export type NamedContainer = Readonly<{
  containerId: string;
  name: string;
  nameservers: readonly string[] | undefined;
  /** Set for a task on overlay networks. Its queries go to the DNS server that the overlay data plane runs. */
  sharedNamespace?: string | undefined;
  /** Whether the container is only on internal networks. Its DNS queries must then not reach the outside either. */
  isInside: boolean;
  endpoints: readonly Readonly<{
    networkId: string;
    networkName: string;
    /** The IPv4 address, followed by the IPv6 address if there is one. */
    addresses: readonly string[];
    /** Names by which other containers on the network resolve this one. Empty on the `bridge` network. */
    names: readonly string[];
    /** This container's link aliases, each mapped to the name or ID of another container. */
    links: Readonly<Record<string, string>>;
  }>[];
}>;

type Zone = Readonly<{
  name: string;
  names: ReadonlyMap<string, readonly string[]>;
  reverse: ReadonlyMap<string, string>;
}>;

/** Resolves a container's query on cluster networks. Returns undefined if the name belongs to none of them. */
type ClusterNames = (
  containerId: string,
  question: Readonly<{ name: string; type: string }>,
) => DnsAnswer | undefined;

/**
 * Resolves names on host-local networks first and then on cluster networks. A container can resolve only names on its
 * own networks.
 */
export class ContainerNames implements NameSource {
  readonly #clusterNames: ClusterNames;
  #containers: readonly NamedContainer[] = [];
  #clients = new Map<string, NamedContainer>();
  #namespaceSharers = new Map<string | undefined, NamedContainer>();
  readonly #zones = new Map<string, Zone>();

  constructor(clusterNames: ClusterNames = () => undefined) {
    this.#clusterNames = clusterNames;
  }

  update(containers: readonly NamedContainer[]): void {
    this.#containers = containers;
    this.#clients = new Map(containers.map((each) => [each.containerId, each]));
    this.#namespaceSharers = new Map(containers.map((each) => [each.sharedNamespace, each]));
    this.#zones.clear();
  }

  hasClient(containerId: string): boolean {
    return this.#clients.has(containerId);
  }

  lookup(containerId: string, question: Readonly<{ name: string; type: string }>): DnsAnswer {
    const client = this.#clients.get(containerId);
    if (client === undefined) return { kind: 'forward' };
    return (
      this.#lookupLocal(client, question) ??
      this.#clusterNames(client.containerId, question) ??
      externalAnswer(client.nameservers, client.isInside)
    );
  }

  /** Resolves a task's query on the host-local networks that it is attached to. See `LocalNames`. */
  lookupShared(
    namespace: string,
    question: Readonly<{ name: string; type: string }>,
  ): DnsAnswer | undefined {
    const client = this.#namespaceSharers.get(namespace);
    if (client === undefined) return undefined;
    return (
      this.#lookupLocal(client, question) ?? (client.isInside ? undefined : { kind: 'forward' })
    );
  }

  #lookupLocal(
    client: NamedContainer,
    question: Readonly<{ name: string; type: string }>,
  ): DnsAnswer | undefined {
    const name = question.name.toLowerCase().replace(/\.$/, '');
    const zones = client.endpoints.map(({ networkId }) => this.#zone(networkId));
    const reverse = reverseAddress(name);
    if (reverse !== undefined) {
      const found = zones
        .map((zone) => zone.reverse.get(reverse))
        .find((each) => each !== undefined);
      if (found === undefined) return undefined;
      if (question.type !== 'PTR') return { kind: 'no-data' };
      return { kind: 'name', name: found, ttlSeconds: TTL_SECONDS };
    }
    const found = this.#resolveLinkAlias(client, name) ?? find(zones, name);
    if (found === undefined) return undefined;
    const wanted = RECORDS[question.type];
    const addresses = found.filter((address) => wanted?.(address));
    if (addresses.length === 0) return { kind: 'no-data' };
    return { kind: 'addresses', addresses, ttlSeconds: TTL_SECONDS };
  }

  /** Resolves one of the container's `--link` aliases. */
  #resolveLinkAlias(client: NamedContainer, name: string): readonly string[] | undefined {
    for (const { networkId, links } of client.endpoints) {
      const target = Object.entries(links).find(([alias]) => alias.toLowerCase() === name)?.[1];
      if (target === undefined) continue;
      const other = this.#containers.find(
        (container) => container.name === target || container.containerId.startsWith(target),
      );
      const match = other?.endpoints.find((endpoint) => endpoint.networkId === networkId);
      if (match !== undefined) return match.addresses;
    }
    return undefined;
  }

  #zone(networkId: string): Zone {
    const known = this.#zones.get(networkId);
    if (known !== undefined) return known;
    const names = new Map<string, string[]>();
    const reverse = new Map<string, string>();
    let zoneName = '';
    for (const { name: container, endpoints } of this.#containers) {
      const match = endpoints.find((endpoint) => endpoint.networkId === networkId);
      if (match === undefined) continue;
      zoneName = match.networkName.toLowerCase();
      for (const name of new Set(match.names.map((each) => each.toLowerCase()))) {
        names.set(name, [...(names.get(name) ?? []), ...match.addresses]);
      }
      if (match.names.length === 0) continue;
      for (const address of match.addresses) {
        reverse.set(address, `${container}.${match.networkName}`);
      }
    }
    const zone = { name: zoneName, names, reverse };
    this.#zones.set(networkId, zone);
    return zone;
  }
}

/** Finds a name either as it is or qualified with the network's name, such as `db` or `db.back`. */
function find(zones: readonly Zone[], name: string): readonly string[] | undefined {
  for (const { names } of zones) {
    const found = names.get(name);
    if (found !== undefined) return found;
  }
  for (const zone of zones) {
    const tail = `.${zone.name}`;
    if (!name.endsWith(tail)) continue;
    const found = zone.names.get(name.slice(0, -tail.length));
    if (found !== undefined) return found;
  }
  return undefined;
}
