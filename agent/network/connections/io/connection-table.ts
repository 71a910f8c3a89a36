import { close, write } from 'node:fs';
import { access } from 'node:fs/promises';
import { promisify } from 'node:util';
import { parseIp } from '../../../../shared/model/network/cidr.ts';
import {
  type Connection,
  type ConnectionFilter,
  countRequest,
  deleteRequest,
  dumpRequest,
  parseCount,
  parseDump,
  type Tuple,
} from '../../kernel/conntrack.ts';
import { openSockets } from '../../kernel/io/namespace-sockets.ts';
import { dump, sendAll } from '../../kernel/io/netlink-socket.ts';
import type { AttachedTask } from '../../model/facts.ts';
import type { Families } from '../../model/family.ts';
import {
  GATEWAY_LINK,
  HOST_NETNS,
  ipv4Number,
  networkNamespace,
  taskNamespace,
} from '../../model/names.ts';
import { challengeFrame } from '../challenge.ts';
import { type Ending, endingOf, filtersFor, type Losses } from '../endings.ts';
import type { ConnectionTable, LostHost } from '../sweeper.ts';
import { destroySockets } from './destroy-sockets.ts';

type Options = Readonly<{
  netnsDir: string;
  families: Families;
  /** Returns the ports on which the HTTP proxy listens in the host's namespace. */
  proxyPorts: () => readonly number[];
}>;
type Ended = Readonly<{ connection: Connection; ending: Ending }>;

/** Finds connections in the conntrack table of a network's namespace, and ends them at their local sockets. */
export class LinuxConnectionTable implements ConnectionTable {
  readonly #options: Options;

  constructor(options: Options) {
    this.#options = options;
  }

  async endTasks(
    networkId: string,
    losses: Losses,
    locals: readonly AttachedTask[],
  ): Promise<number> {
    if (losses.gone.size + losses.avoided.size === 0) return 0;
    const counts = dump(this.#pathOf(networkId), 'netfilter', countRequest(), parseCount);
    const [entries = Infinity] = (await Array.fromAsync(counts)).flat();
    const filters = filtersFor(losses, entries);
    return this.#end(networkId, filters, (each) => endingOf(each, losses), locals);
  }

  async endHost(
    { address, isFrozen }: LostHost,
    ingressId: string | undefined,
    locals: readonly AttachedTask[],
  ): Promise<number> {
    const { families, proxyPorts } = this.#options;
    const mark = ipv4Number(address);
    const ownSources = families.flatMap(({ proxy, hostInner }) =>
      [proxy, hostInner].map(addressValue),
    );
    const select = ({ state, original }: Connection) =>
      state !== 'closed' && (!isFrozen || ownSources.includes(original.source.value))
        ? 'server'
        : undefined;
    let count = 0;
    if (ingressId !== undefined)
      count += await this.#end(ingressId, [{ kind: 'mark', mark }], select, locals);
    const isWithHost = ({ destination }: Tuple) => destination.value === BigInt(mark);
    for (const local of locals) count += await this.#destroyIn(local, isWithHost);
    const ports = proxyPorts();
    if (ports.length === 0) return count;
    const isProxied = (socket: Tuple) => isWithHost(socket) && ports.includes(socket.sourcePort);
    return count + (await destroySockets(HOST_NETNS, isProxied));
  }

  #pathOf(networkId: string): string {
    return `${this.#options.netnsDir}/${networkNamespace(networkId)}`;
  }

  async #end(
    networkId: string,
    filters: readonly ConnectionFilter[],
    select: (connection: Connection) => Ending | undefined,
    locals: readonly AttachedTask[],
  ): Promise<number> {
    const path = this.#pathOf(networkId);
    const ended: Ended[] = [];
    for (const filter of filters) {
      for await (const connections of dump(path, 'netfilter', dumpRequest(filter), parseDump)) {
        for (const connection of connections) {
          const ending = select(connection);
          if (ending !== undefined) ended.push({ connection, ending });
        }
      }
    }
    if (ended.length === 0) return 0;
    const destroyed = await this.#destroyLocalEnds(networkId, ended, locals);
    // Without its entry, a connection's next packet goes to a backend that answers with a reset.
    const deletions = ended.map(({ connection }) => deleteRequest(connection));
    await sendAll(path, 'netfilter', deletions);
    const outside = ended.filter(({ ending }) => ending === 'outside');
    await sendToHost(
      path,
      outside.map(({ connection }) => challengeFrame(networkId, connection.original)),
    );
    return destroyed + outside.length;
  }

  async #destroyLocalEnds(
    networkId: string,
    ended: readonly Ended[],
    locals: readonly AttachedTask[],
  ): Promise<number> {
    const ends = ended.flatMap(({ connection: { original, reply }, ending }) =>
      ending === 'client' ? original : ending === 'server' ? reply : [],
    );
    const [keys, owners] = [new Set(ends.map(keyOf)), new Set(ends.map((end) => end.source.value))];
    let count = 0;
    for (const local of locals) {
      // A task can also send from its address on another network.
      const own = local.addresses.flatMap(({ address, address6 = '' }) => [address, address6]);
      const isAttached = local.addresses.some((each) => each.networkId === networkId);
      if (isAttached && own.some((address) => owners.has(addressValue(address))))
        count += await this.#destroyIn(local, (socket) => keys.has(keyOf(socket)));
    }
    return count;
  }

  async #destroyIn({ task }: AttachedTask, select: (socket: Tuple) => boolean): Promise<number> {
    const path = `${this.#options.netnsDir}/${task.guest?.namespace ?? taskNamespace(task.taskId)}`;
    try {
      return await destroySockets(path, select);
    } catch (error) {
      // The task can have been detached in the meantime.
      const exists = await access(path).then(
        () => true,
        () => false,
      );
      if (exists) throw error;
      return 0;
    }
  }
}

async function sendToHost(path: string, frames: readonly Uint8Array[]): Promise<void> {
  if (frames.length === 0) return;
  const [fd] = openSockets(path, ['link'], { address: GATEWAY_LINK, port: 0 });
  try {
    for (const frame of frames) await promisify(write)(fd, frame);
  } finally {
    await promisify(close)(fd);
  }
}

function keyOf({ source, sourcePort, destination, destinationPort }: Tuple): string {
  return `${source.value} ${sourcePort} ${destination.value} ${destinationPort}`;
}

function addressValue(address: string): bigint {
  return parseIp(address)?.value ?? -1n;
}
