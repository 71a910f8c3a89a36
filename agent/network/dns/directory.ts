import { cidrContains, formatIp, parseCidr, parseIp } from '../../../shared/model/network/cidr.ts';
import { type AttachedTask, subnetsOf } from '../model/facts.ts';
import { type Addressed, addressIn, IPV4, IPV6 } from '../model/family.ts';
import type { LocalTask, NetworkView } from '../model/types.ts';
import { type NetworkSlice, sameSlice, sliceView } from '../model/view.ts';

/** A service keeps its VIP for its whole lifetime. */
const VIP_TTL_SECONDS = 30;
/** Tasks change often, so this is the lowest TTL that resolvers honor. */
const TASK_TTL_SECONDS = 3;

/** The result of a DNS lookup. */
export type DnsAnswer =
  | Readonly<{ kind: 'addresses'; addresses: readonly string[]; ttlSeconds: number }>
  | Readonly<{ kind: 'name'; name: string; ttlSeconds: number }>
  /** The name exists, but it has no record of this type or no ready task. */
  | Readonly<{ kind: 'no-data' }>
  /** The name does not exist, and the query is not forwarded. */
  | Readonly<{ kind: 'no-name' }>
  /**
   * The query goes to `nameservers`, or to the host's servers if the container has none of its own. `isInternal` is set for a
   * container that is only on internal networks.
   */
  | Readonly<{ kind: 'forward'; nameservers?: readonly string[]; isInternal?: boolean }>;

/** The names that containers can resolve. A client is the id of a task or a container. */
export interface NameSource {
  /** Reports whether the client's networks are known. */
  hasClient(client: string): boolean;
  /** Resolves a name for a client. `type` is a record type such as A, AAAA or PTR. The name can end in a dot. */
  lookup(client: string, question: Readonly<{ name: string; type: string }>): DnsAnswer;
}

/**
 * Resolves a task's query on its host-local networks. For a name that is not on those networks, it returns `forward` if
 * one of them gives the task outbound access, and undefined otherwise.
 */
export type LocalNames = (
  taskId: string,
  question: Readonly<{ name: string; type: string }>,
) => DnsAnswer | undefined;

type Zone = Readonly<{
  name: string;
  /** Lower-case name -> addresses. */
  names: ReadonlyMap<string, Readonly<{ addresses: readonly string[]; ttlSeconds: number }>>;
  /** Address -> name, for PTR. */
  reverse: ReadonlyMap<string, string>;
  subnets: readonly string[];
}>;

/**
 * Resolves the names of services and tasks for this host's containers. A task can resolve only names on its own
 * networks. Zones are rebuilt lazily after a change.
 */
export class Directory implements NameSource {
  #slices: ReadonlyMap<string, NetworkSlice> = new Map();
  #tasks: readonly AttachedTask[] = [];
  #clients = new Map<string, AttachedTask>();
  readonly #zones = new Map<string, Zone>();
  readonly #localNames: LocalNames;

  constructor(localNames: LocalNames = () => undefined) {
    this.#localNames = localNames;
  }

  update(view: NetworkView | undefined, tasks: readonly AttachedTask[]): void {
    const slices = view === undefined ? new Map<string, NetworkSlice>() : sliceView(view);
    const hosts = new Set<string>();
    // The hostnames of local tasks resolve immediately, before a manager announces them.
    const changed =
      tasks.length !== this.#tasks.length || tasks.some((t, i) => t.task !== this.#tasks[i]?.task);
    if (changed) {
      for (const { task } of [...tasks, ...this.#tasks]) {
        for (const { networkId } of task.attachments) hosts.add(networkId);
      }
    }
    for (const id of this.#zones.keys()) {
      const [before, now] = [this.#slices.get(id), slices.get(id)];
      const same = before !== undefined && now !== undefined && sameSlice(before, now);
      if (!same || hosts.has(id)) this.#zones.delete(id);
    }
    this.#slices = slices;
    this.#tasks = tasks;
    this.#clients = new Map(tasks.map((each) => [each.task.taskId, each]));
  }

  hasClient(taskId: string): boolean {
    return this.#clients.has(taskId);
  }

  lookup(taskId: string, question: Readonly<{ name: string; type: string }>): DnsAnswer {
    const client = this.#clients.get(taskId);
    if (client === undefined) return { kind: 'forward' };
    const zones = client.task.attachments.flatMap(({ networkId }) => this.#zone(networkId) ?? []);
    const name = question.name.toLowerCase().replace(/\.$/, '');
    const reverse = reverseAddress(name);
    const lookupOthers = () => this.#lookupOtherNetworks(client.task, question);
    if (reverse !== undefined)
      return lookupReverse(zones, reverse, question.type) ?? lookupOthers();
    const found = find(zones, name);
    if (found === undefined) return lookupOthers();
    const addresses = found.addresses.filter((address) => isOfType(address, question.type));
    if (addresses.length === 0) return { kind: 'no-data' };
    return { kind: 'addresses', addresses, ttlSeconds: found.ttlSeconds };
  }

  #lookupOtherNetworks(
    task: LocalTask,
    question: Readonly<{ name: string; type: string }>,
  ): DnsAnswer {
    const { taskId, nameservers, attachments, isBridged, guest } = task;
    // For a standalone container, `agent/network/bridge` decides whether and where external queries are forwarded.
    if (guest !== undefined) return { kind: 'forward' };
    const local = this.#localNames(taskId, question);
    if (local !== undefined && local.kind !== 'forward') return local;
    const hasEgress =
      local !== undefined ||
      isBridged ||
      attachments.length === 0 ||
      attachments.some(({ networkId }) => !this.#slices.get(networkId)?.network.spec?.internal);
    return externalAnswer(nameservers, !hasEgress);
  }

  #zone(networkId: string): Zone | undefined {
    const known = this.#zones.get(networkId);
    if (known !== undefined) return known;
    const slice = this.#slices.get(networkId);
    // The ingress network connects all published services, which must not be able to resolve each other through it.
    if (slice === undefined || slice.network.spec?.ingress === true) return undefined;
    const zone = buildZone(slice, this.#tasks);
    this.#zones.set(networkId, zone);
    return zone;
  }
}

function buildZone(
  { network, vips, endpoints }: NetworkSlice,
  tasks: readonly AttachedTask[],
): Zone {
  const names = new Map<string, { addresses: string[]; ttlSeconds: number }>();
  const reverse = new Map<string, string>();
  const zoneName = network.spec?.name ?? '';
  const subnets = [...subnetsOf(network), ...subnetsOf(network, 6)];
  const put = (name: string, address: string, ttlSeconds: number) => {
    const key = name.toLowerCase();
    if (key === '') return;
    const entry = names.get(key) ?? { addresses: [], ttlSeconds };
    if (address !== '' && !entry.addresses.includes(address)) entry.addresses.push(address);
    names.set(key, entry);
  };
  // Service names and aliases take precedence over the names of individual tasks.
  const ready = new Map<string, string[]>();
  const starting = new Map<string, string[]>();
  for (const endpoint of endpoints) {
    const { serviceId } = endpoint;
    if (endpoint.ready) push(ready, serviceId, addressesOf(endpoint));
    else if (endpoint.starting) push(starting, serviceId, addressesOf(endpoint));
  }
  for (const vip of vips) {
    const { serviceId, serviceName, aliases } = vip;
    const addresses = addressesOf(vip);
    // Fall back to starting tasks, because clustered databases discover each other before any of them is ready.
    const backends = ready.get(serviceId) ?? starting.get(serviceId) ?? [];
    for (const name of [serviceName, ...aliases]) {
      if (addresses.length === 0) putAll(name, backends);
      for (const address of addresses) put(name, address, VIP_TTL_SECONDS);
      putAll(`tasks.${name}`, backends);
    }
    for (const address of addresses) reverse.set(address, `${serviceName}.${zoneName}`);
  }
  const services = new Set(names.keys());
  for (const endpoint of endpoints) {
    const { name, hostNames } = endpoint;
    for (const address of addressesOf(endpoint)) {
      for (const each of [name, ...hostNames])
        if (!services.has(each.toLowerCase())) put(each, address, TASK_TTL_SECONDS);
      reverse.set(address, `${name}.${zoneName}`);
    }
  }
  for (const { task, addresses } of tasks) {
    const own = addresses.find(({ networkId }) => networkId === network.id);
    if (own === undefined || services.has(task.hostname.toLowerCase())) continue;
    for (const address of addressesOf(own)) put(task.hostname, address, TASK_TTL_SECONDS);
  }
  return { name: zoneName.toLowerCase(), names, reverse, subnets };

  function putAll(name: string, addresses: readonly string[]): void {
    put(name, '', TASK_TTL_SECONDS);
    for (const address of addresses) put(name, address, TASK_TTL_SECONDS);
  }
}

function push(groups: Map<string, string[]>, key: string, values: readonly string[]): void {
  const group = groups.get(key);
  if (group === undefined) groups.set(key, [...values]);
  else group.push(...values);
}

function addressesOf(item: Addressed): string[] {
  return [IPV4, IPV6].map((family) => addressIn(family, item)).filter((address) => address !== '');
}

function isOfType(address: string, type: string): boolean {
  return type === 'ANY' || type === (address.includes(':') ? 'AAAA' : 'A');
}

/** Finds a name either as it is or qualified with the network's name, such as `web` or `web.front`. */
function find(zones: readonly Zone[], name: string) {
  for (const zone of zones) {
    const found = zone.names.get(name);
    if (found !== undefined) return found;
  }
  for (const zone of zones) {
    const tail = `.${zone.name}`;
    if (zone.name === '' || !name.endsWith(tail)) continue;
    const found = zone.names.get(name.slice(0, -tail.length));
    if (found !== undefined) return found;
  }
  return undefined;
}

/**
 * Returns the answer for a name that is not on a container's networks. A container that is only on internal networks
 * must not reach the outside through the host's DNS servers. Servers set with `--dns` need no such restriction, because
 * they are queried from the container's own namespace.
 */
export function externalAnswer(
  nameservers: readonly string[] | undefined,
  isInternal: boolean,
): DnsAnswer {
  if (nameservers === undefined) return { kind: isInternal ? 'no-name' : 'forward' };
  return { kind: 'forward', nameservers, ...(isInternal && { isInternal }) };
}

/** Answers a reverse lookup. Returns undefined if the address is not on any of the networks. */
function lookupReverse(
  zones: readonly Zone[],
  address: string,
  type: string,
): DnsAnswer | undefined {
  for (const zone of zones) {
    const name = zone.reverse.get(address);
    if (name === undefined) continue;
    if (type !== 'PTR') return { kind: 'no-data' };
    return { kind: 'name', name, ttlSeconds: TASK_TTL_SECONDS };
  }
  const ip = parseIp(address);
  const inside = zones.some(({ subnets }) =>
    subnets.some((subnet) => {
      const cidr = parseCidr(subnet);
      return cidr !== undefined && ip !== undefined && cidrContains(cidr, ip);
    }),
  );
  return inside ? { kind: 'no-name' } : undefined;
}

/** Returns the address of a reverse name, such as 1.2.3.4 for 4.3.2.1.in-addr.arpa. Also supports ip6.arpa. */
export function reverseAddress(name: string): string | undefined {
  const digits = /^((?:[0-9a-f]\.){32})ip6\.arpa$/.exec(name)?.[1]?.split('.');
  if (digits !== undefined) {
    return formatIp({ family: 6, value: BigInt(`0x${digits.reverse().join('')}`) });
  }
  const labels = /^(.+)\.in-addr\.arpa$/.exec(name)?.[1]?.split('.');
  const ip = labels === undefined ? undefined : parseIp(labels.reverse().join('.'));
  return ip?.family === 4 ? formatIp(ip) : undefined;
}
