import { cidrContains, formatIp, parseCidr, parseIp } from '../../../shared/model/network/cidr.ts';
import { type AttachedTask, subnetsOf } from '../model/facts.ts';
import type { NetworkSlice } from '../model/slice.ts';
import type { LocalTask } from '../model/types.ts';
import { NO_CHANGES, type ViewIndex } from '../model/view-index.ts';
import { type Records, TASK_TTL_SECONDS, Zone } from './zone.ts';

/** The result of a DNS lookup. */
export type DnsAnswer =
  | Readonly<{ kind: 'addresses'; addresses: readonly string[]; ttlSeconds: number }>
  | Readonly<{ kind: 'name'; name: string; ttlSeconds: number }>
  /** The name exists, but it has no record of this type or no ready task. */
  | Readonly<{ kind: 'no-data' }>
  /** The name does not exist, and the query is not forwarded. */
  | Readonly<{ kind: 'no-name' }>
  /** The query goes to `nameservers`, or to the host's servers if the container has none of its own. */
  | Readonly<{ kind: 'forward'; nameservers?: readonly string[] }>;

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

/** Receives a service outside of a task's stack whose name the task has resolved. `peerId` is empty for a standalone container. */
export type OnPeer = (taskId: string, peerId: string) => void;

/**
 * Resolves the names of services and tasks for this host's containers. A task can resolve only names on its own
 * networks. Only the networks of local tasks have a zone.
 */
export class Directory implements NameSource {
  #slices: ReadonlyMap<string, NetworkSlice> = new Map();
  #blocksEgress = false;
  #usedNetworks: ReadonlySet<string> = new Set();
  #clients = new Map<string, AttachedTask>();
  readonly #zones = new Map<string, Zone>();
  readonly #localNames: LocalNames;
  readonly #onPeer: OnPeer | undefined;

  constructor(localNames: LocalNames = () => undefined, onPeer?: OnPeer) {
    this.#onPeer = onPeer;
    this.#localNames = localNames;
  }

  /** Applies the changes of the view since the last call, and sets the local tasks. */
  update(
    { slices, blocksEgress }: ViewIndex,
    tasks: readonly AttachedTask[],
    diff = NO_CHANGES,
  ): void {
    this.#blocksEgress = blocksEgress;
    this.#slices = slices;
    for (const [id, zone] of this.#zones) {
      if (slices.get(id) === zone.slice) zone.update(diff.slices.get(zone.slice));
      else this.#zones.delete(id);
    }
    const isSame = ({ task }: AttachedTask) => this.#clients.get(task.taskId)?.task === task;
    if (tasks.length !== this.#clients.size || !tasks.every(isSame)) this.#setClients(tasks);
    for (const id of this.#usedNetworks) {
      const slice = slices.get(id);
      // The ingress network connects all published services, which must not be able to resolve each other through it.
      if (slice === undefined || slice.isIngress || this.#zones.has(id)) continue;
      this.#zones.set(id, new Zone(slice, tasks));
    }
  }

  hasClient(taskId: string): boolean {
    return this.#clients.has(taskId);
  }

  lookup(taskId: string, question: Readonly<{ name: string; type: string }>): DnsAnswer {
    const client = this.#clients.get(taskId);
    if (client === undefined) return { kind: 'forward' };
    const zones = client.task.attachments.flatMap(
      ({ networkId }) => this.#zones.get(networkId) ?? [],
    );
    const name = question.name.toLowerCase().replace(/\.$/, '');
    const reverse = reverseAddress(name);
    const lookupOthers = () => this.#lookupOtherNetworks(client.task, question);
    if (reverse !== undefined)
      return lookupReverse(zones, reverse, question.type) ?? lookupOthers();
    const found = find(zones, name, client);
    if (found === undefined) return lookupOthers();
    const addresses = found.addresses.filter((address) => isOfType(address, question.type));
    if (addresses.length === 0) return { kind: 'no-data' };
    this.#reportPeers(client.task, zones, addresses);
    return { kind: 'addresses', addresses, ttlSeconds: found.ttlSeconds };
  }

  #reportPeers(task: LocalTask, zones: readonly Zone[], addresses: readonly string[]): void {
    const stackOf = (serviceId: string) => firstOf(zones, (zone) => zone.stackOf(serviceId));
    const stack = stackOf(task.serviceId);
    const ids = addresses.map((address) => firstOf(zones, (zone) => zone.serviceAt(address)));
    for (const id of new Set(ids))
      if (id !== undefined && id !== task.serviceId && !(stack && stackOf(id) === stack))
        this.#onPeer?.(task.taskId, id);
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
      attachments.some(({ networkId }) => {
        const spec = this.#slices.get(networkId)?.network.spec;
        return !spec?.internal && !(spec?.ingress && task.hasPassiveIngress);
      });
    return externalAnswer(nameservers, !hasEgress || this.#blocksEgress);
  }

  #setClients(tasks: readonly AttachedTask[]): void {
    this.#clients = new Map(tasks.map((each) => [each.task.taskId, each]));
    this.#usedNetworks = new Set(
      tasks.flatMap(({ task }) => task.attachments.map(({ networkId }) => networkId)),
    );
    for (const [id, zone] of this.#zones) {
      if (this.#usedNetworks.has(id)) zone.setLocalTasks(tasks);
      else this.#zones.delete(id);
    }
  }
}

function isOfType(address: string, type: string): boolean {
  return type === 'ANY' || type === (address.includes(':') ? 'AAAA' : 'A');
}

/**
 * Finds a name either as it is or qualified with the network's name, such as `web` or `web.front`. The names of the
 * client's stack hide those of other services, so that two stacks on one network each reach their own `db`.
 */
function find(zones: readonly Zone[], name: string, client: AttachedTask): Records | undefined {
  const stack = firstOf(zones, (zone) => zone.stackOf(client.task.serviceId));
  const own = (zone: Zone, key: string) => (stack ? zone.find(key, client, stack) : undefined);
  return (
    firstOf(zones, (zone) => own(zone, name)) ??
    firstOf(zones, (zone) =>
      zone.isReserved(name, client) ? undefined : zone.find(name, client),
    ) ??
    firstOf(zones, (zone) => {
      const tail = `.${zone.network.spec?.name.toLowerCase() ?? ''}`;
      if (tail === '.' || !name.endsWith(tail)) return undefined;
      const key = name.slice(0, -tail.length);
      return own(zone, key) ?? zone.find(key, client);
    })
  );
}

function firstOf<T>(zones: readonly Zone[], lookup: (zone: Zone) => T | undefined): T | undefined {
  for (const zone of zones) {
    const found = lookup(zone);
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
  return { kind: 'forward', nameservers };
}

/** Answers a reverse lookup. Returns undefined if the address is not on any of the networks. */
function lookupReverse(
  zones: readonly Zone[],
  address: string,
  type: string,
): DnsAnswer | undefined {
  for (const zone of zones) {
    const name = zone.nameOf(address);
    if (name === undefined) continue;
    if (type !== 'PTR') return { kind: 'no-data' };
    return { kind: 'name', name, ttlSeconds: TASK_TTL_SECONDS };
  }
  const ip = parseIp(address);
  const inside = zones.some(({ network }) =>
    subnetsOf(network, ip?.family).some((subnet) => {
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
