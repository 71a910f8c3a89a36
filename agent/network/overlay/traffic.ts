import type { ServiceVip } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Counters, Kernel, Namespace } from '../kernel/kernel.ts';
import { TASK_COUNTERS, WAKEUP_SET } from '../kernel/traffic-rules.ts';
import type { AttachedTask } from '../model/facts.ts';
import { addressIn, type Family, familiesOf, IPV4, IPV6 } from '../model/family.ts';
import { EGRESS_NETWORK, HOST_TABLE, NETWORK_TABLE, networkNamespace } from '../model/names.ts';
import type { NetworkSlice } from '../model/slice.ts';
import type { HeldConnections, TaskTraffic } from '../model/types.ts';
import { heldPortKeys } from './backends.ts';

/** The network namespace and nftables table that contain traffic counters. */
type CounterLocation = Readonly<{ namespace: Namespace; table: string }>;

/** Maps each VIP or published port in the nftables set `WAKEUP_SET` to the ID of its service. */
type HeldServices = ReadonlyMap<string, string>;

/** Reads the counters of `traffic-rules.ts`, with one call per namespace and table. */
export class TrafficReader {
  readonly #kernel: Pick<Kernel, 'counters'>;

  constructor(kernel: Pick<Kernel, 'counters'>) {
    this.#kernel = kernel;
  }

  /**
   * Returns each task's totals over all of its networks. A task is omitted if any of its networks cannot be read,
   * because a partial total would look like a counter reset.
   */
  async taskTotals(tasks: readonly AttachedTask[]): Promise<Map<string, TaskTraffic>> {
    const locations = new Map<string, CounterLocation>();
    for (const { addresses } of tasks) {
      for (const { place } of counterLocations(addresses)) locations.set(locationKey(place), place);
    }
    const read = new Map<string, ReadonlyMap<string, Counters> | undefined>();
    await Promise.all(
      [...locations].map(async ([key, location]) =>
        read.set(key, await this.#read(location, TASK_COUNTERS)),
      ),
    );
    const totals = new Map<string, TaskTraffic>();
    for (const { task, addresses } of tasks) {
      const total = { requests: 0, replies: 0, connections: 0 };
      const whole = counterLocations(addresses).every(({ place, address }) => {
        const counters = read.get(locationKey(place));
        return TASK_COUNTERS.every((name) => {
          const count = counters?.get(name)?.get(address);
          total[name] += count ?? 0;
          return count !== undefined;
        });
      });
      if (whole && addresses.length > 0) totals.set(task.taskId, total);
    }
    return totals;
  }

  /** Reports whether connections are being held on any network. */
  isHolding(slices: readonly NetworkSlice[]): boolean {
    for (const { held } of slices) {
      for (const vip of held.values()) {
        if (addressIn(IPV4, vip) !== '' || heldPortKeys(vip).length > 0) return true;
      }
    }
    return false;
  }

  /**
   * Returns the number of connection attempts to each VIP or published port of a service without tasks, with the
   * service's ID.
   */
  async heldConnections(
    slices: readonly NetworkSlice[],
    used: ReadonlySet<string>,
  ): Promise<readonly HeldConnections[]> {
    const found = await Promise.all(
      heldLocations(slices, used).map(async ({ place, held }) => {
        const counters = (await this.#read(place, [WAKEUP_SET]))?.get(WAKEUP_SET);
        return [...held].flatMap(([element, serviceId]) => {
          const total = counters?.get(element);
          const key = `${locationKey(place)} ${element}`;
          return total === undefined ? [] : [{ key, serviceId, total }];
        });
      }),
    );
    return found.flat();
  }

  async #read(
    { namespace, table }: CounterLocation,
    sets: readonly string[],
  ): Promise<ReadonlyMap<string, Counters> | undefined> {
    try {
      return await this.#kernel.counters(namespace, table, sets);
    } catch {
      // The namespace is being created or removed. The counters are cumulative, so the next read catches up.
      return undefined;
    }
  }
}

/**
 * Returns the nftables tables that count connection attempts to services without tasks. Published ports can be reached
 * on every host. VIPs can be reached only from tasks on their network, and `used` lists the networks with local tasks.
 */
function heldLocations(
  slices: readonly NetworkSlice[],
  used: ReadonlySet<string>,
): { place: CounterLocation; held: HeldServices }[] {
  const locations: { place: CounterLocation; held: HeldServices }[] = [];
  for (const slice of slices) {
    const { network } = slice;
    for (const family of familiesOf(network, [IPV4, IPV6])) {
      if (network.spec?.ingress === true) {
        const held = heldServices(slice, heldPortKeys);
        if (held.size > 0) locations.push({ place: hostLocation(family), held });
      }
      if (!used.has(network.id)) continue;
      const held = heldServices(slice, (vip) => [addressIn(family, vip)]);
      if (held.size > 0) locations.push({ place: networkLocation(network.id, family), held });
    }
  }
  return locations;
}

function heldServices(slice: NetworkSlice, keysOf: (vip: ServiceVip) => string[]): HeldServices {
  const held = new Map<string, string>();
  for (const vip of slice.held.values()) {
    for (const key of keysOf(vip)) if (key !== '') held.set(key, vip.serviceId);
  }
  return held;
}

/** Returns the table in which each of a task's addresses is counted. */
function counterLocations(
  addresses: AttachedTask['addresses'],
): { place: CounterLocation; address: string }[] {
  return addresses.flatMap((each) =>
    [IPV4, IPV6].flatMap((family) => {
      const address = addressIn(family, each);
      if (address === '') return [];
      const location =
        each.networkId === EGRESS_NETWORK
          ? hostLocation(family)
          : networkLocation(each.networkId, family);
      return [{ place: location, address }];
    }),
  );
}

function hostLocation({ ip }: Family): CounterLocation {
  return { namespace: undefined, table: `${ip} ${HOST_TABLE}` };
}

function networkLocation(networkId: string, { ip }: Family): CounterLocation {
  return { namespace: networkNamespace(networkId), table: `${ip} ${NETWORK_TABLE}` };
}

function locationKey({ namespace = '', table }: CounterLocation): string {
  return `${namespace} ${table}`;
}
