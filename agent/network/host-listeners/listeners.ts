import type { HostListener } from '../../../shared/gen/shoal/v1/objects.ts';
import type { SocketEntry } from '../../../shared/io/listening-ports.ts';
import { isLoopbackAddress } from '../../../shared/model/network/port-address.ts';
import { CLUSTER_PORTS, SSH_PORT } from '../../../shared/model/service/port-conflicts.ts';

/** Bounds the size of the node object. */
const MAX_LISTENERS = 256;
const SSH_SERVERS = ['sshd', 'dropbear'];
const PROXY = 'shoal-proxy';
const SYSTEMD = 'systemd';

export type ListeningSocket = Omit<SocketEntry, 'addressWords'> & Readonly<{ address: string }>;

/** A process that has a socket open. `isSelf` is true for this daemon. */
export type SocketOwner = Readonly<{ name: string; isSelf: boolean }>;

export type HostSockets = Readonly<{
  list(): Promise<readonly ListeningSocket[]>;
  /** Returns a value that changes with the number of sockets. It is much cheaper than `list`. */
  count(): string;
  /** Returns the processes that have the sockets open, by inode. */
  owners(inodes: ReadonlySet<number>): Promise<ReadonlyMap<number, readonly SocketOwner[]>>;
  /** Returns the ports on which systemd listens in order to start sshd. */
  activatedSshPorts(): Promise<readonly number[]>;
  /** Returns the sockets with which this daemon reserves published ports, as `tcp 80 0.0.0.0`. */
  reservations(): readonly string[];
}>;

type Identity = Pick<HostListener, 'program' | 'role'>;

/** Lists the sockets on which this host's programs listen, except those of published ports, the HTTP proxy and the cluster. */
export class HostListenerReader {
  readonly #sockets: HostSockets;
  /** The owners of the sockets of the last listing. The value is undefined for a socket of the proxy. */
  #known = new Map<string, Identity | undefined>();

  constructor(sockets: HostSockets) {
    this.#sockets = sockets;
  }

  count(): string {
    return this.#sockets.count();
  }

  /** Returns the listeners in a stable order. `select` can omit sockets before their owners are looked up. */
  async read(
    select: (sockets: ListeningSocket[]) => ListeningSocket[] = (all) => all,
  ): Promise<HostListener[]> {
    const before = this.#sockets.reservations();
    const listed = await this.#sockets.list();
    // A reservation can begin or end during the listing.
    const reserved = new Set([...before, ...this.#sockets.reservations()]);
    const sockets = select(
      listed.filter(
        ({ protocol, port, address }) =>
          !reserved.has(`${protocol} ${port} ${address}`) &&
          !CLUSTER_PORTS.includes(`${protocol}/${port}`),
      ),
    );
    const known = await this.#identify(sockets);
    this.#known = known;
    // With SO_REUSEPORT, a program has several sockets for one address.
    const listeners = new Map<string, HostListener>();
    for (const socket of sockets) {
      const { protocol, port, address } = socket;
      const identity = known.get(socketKey(socket));
      if (identity)
        listeners.set(`${protocol} ${address} ${port}`, { protocol, port, address, ...identity });
    }
    return [...listeners]
      .sort(
        ([keyA, a], [keyB, b]) =>
          Number(!a.role) - Number(!b.role) || a.port - b.port || (keyA < keyB ? -1 : 1),
      )
      .slice(0, MAX_LISTENERS)
      .map(([, listener]) => listener);
  }

  async #identify(sockets: readonly ListeningSocket[]): Promise<Map<string, Identity | undefined>> {
    const known = this.#known;
    const added = sockets.filter((socket) => socket.inode !== 0 && !known.has(socketKey(socket)));
    const inodes = new Set(added.map(({ inode }) => inode));
    const owners = inodes.size > 0 ? await this.#sockets.owners(inodes) : undefined;
    const hasSystemd = [...(owners?.values() ?? [])].flat().some(({ name }) => name === SYSTEMD);
    const activated = hasSystemd ? await this.#sockets.activatedSshPorts() : [];
    return new Map(
      sockets.map((socket) => {
        const key = socketKey(socket);
        const own = owners?.get(socket.inode) ?? [];
        return [key, known.has(key) ? known.get(key) : identityOf(socket, own, activated)];
      }),
    );
  }
}

export function socketKey({ protocol, address, port, inode }: ListeningSocket): string {
  return `${protocol} ${address} ${port} ${inode}`;
}

function identityOf(
  { protocol, address, port, uid }: ListeningSocket,
  owners: readonly SocketOwner[],
  activatedSshPorts: readonly number[],
): Identity | undefined {
  const names = owners.map(({ name }) => name);
  if (owners.some(({ isSelf }) => isSelf)) return { program: 'shoald', role: 'shoal' };
  // Any user can give a process any name, so names count only for the sockets of root.
  if (uid === 0 && names.includes(PROXY)) return undefined;
  const program = names.find((name) => name !== SYSTEMD) ?? names[0] ?? '';
  // The loopback sockets of sshd belong to forwarded ports.
  if (uid !== 0 || protocol !== 'tcp' || isLoopbackAddress(address)) return { program, role: '' };
  if (names.includes(SYSTEMD) && activatedSshPorts.includes(port))
    return { program: 'sshd', role: 'ssh' };
  return { program, role: port === SSH_PORT || SSH_SERVERS.includes(program) ? 'ssh' : '' };
}
