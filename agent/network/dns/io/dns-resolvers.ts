import { closeSync, existsSync, statSync } from 'node:fs';
import type { Clock } from '../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Random } from '../../../../shared/random.ts';
import { openSockets } from '../../kernel/io/namespace-sockets.ts';
import { CONTAINER_NAMESERVER, NAMESERVER_PORT, NETNS_DIR } from '../../model/names.ts';
import type { NameSource } from '../directory.ts';
import { containerUpstreams } from '../upstreams.ts';
import { DnsForwarder } from './dns-forwarder.ts';
import { DnsRedirect } from './dns-redirect.ts';
import { DnsServer } from './dns-server.ts';
import { keepSockets, type Listeners, takeKeptSockets } from './socket-keeper.ts';

const LISTENER = { address: CONTAINER_NAMESERVER, port: NAMESERVER_PORT };

export type DnsResolversOptions = Readonly<{
  clock: Clock;
  random: Random;
  log: Log;
  /** Stores the PID of the process that keeps the sockets open from `close` until the next instance takes them. */
  dnsKeeperFile?: string | undefined;
  /** Upstream DNS servers to use instead of those in the host's /etc/resolv.conf. */
  dnsForwarders?: readonly string[] | undefined;
  /** The port of the upstream servers. Defaults to 53, and only tests change it. */
  dnsForwarderPort?: number | undefined;
  /** Receives the result of each query for an IPv4 address. */
  onLookup?: ((client: string, name: string, isFound: boolean) => void) | undefined;
}>;

type Resolver = Readonly<{
  /** The inode number of the network namespace, which identifies it. */
  inode: number;
  listeners: Listeners;
  server: DnsServer;
  redirect: DnsRedirect;
  ready: Promise<void>;
}>;

/**
 * Runs a DNS server on 127.0.0.11 in the network namespace of each container. In the methods, `client` is the id under
 * which the `NameSource` lists the container.
 */
export class DnsResolvers {
  readonly #names: NameSource;
  readonly #options: DnsResolversOptions;
  readonly #forwarder: DnsForwarder;
  readonly #resolvers = new Map<string, Resolver>();
  /** The adopted containers whose DNS server failed to start. */
  readonly #failures = new Map<string, Readonly<{ namespace: string; error: string }>>();
  /** The sockets of the previous shoald that no server uses yet, by the inode number of their namespace. */
  readonly #kept: Map<number, Listeners>;

  constructor(names: NameSource, options: DnsResolversOptions) {
    const { clock, dnsForwarders: servers, dnsForwarderPort: port, dnsKeeperFile } = options;
    this.#names = names;
    this.#options = options;
    this.#forwarder = new DnsForwarder({ clock, servers, port });
    this.#kept = dnsKeeperFile === undefined ? new Map() : takeKeptSockets(dnsKeeperFile);
  }

  /** The ids of the containers that were passed to `start` or `adopt`, and not yet to `stop`. */
  get clients(): string[] {
    return [...this.#resolvers.keys(), ...this.#failures.keys()];
  }

  get warnings(): string[] {
    const reasons = new Set([...this.#failures.values()].map(({ error }) => error));
    return [...reasons].map(
      (reason) => `DNS resolution is unavailable in a running container: ${reason}`,
    );
  }

  /**
   * Starts the DNS server of the container `client`, unless that server is running. After a failure, no socket stays
   * open.
   */
  async start(client: string, namespace: string): Promise<void> {
    const netnsPath = `${NETNS_DIR}/${namespace}`;
    let resolver = this.#resolvers.get(client);
    try {
      const inode = statSync(netnsPath).ino;
      // Compare inodes, because network reconciliation can replace a namespace with a new one of the same name.
      if (resolver?.inode !== inode) {
        this.stop(client);
        resolver = this.#create(client, netnsPath, inode);
        this.#resolvers.set(client, resolver);
      }
      await resolver.ready;
    } catch (cause) {
      if (this.#resolvers.get(client) === resolver) this.stop(client);
      const message = `cannot start the container's DNS server: ${messageOf(cause)}`;
      throw new ShoalError('internal', message, { cause });
    }
  }

  /** Starts the server of an existing container, if it still has its namespace. A failure becomes a warning. */
  async adopt(client: string, namespace: string): Promise<void> {
    const previous = this.#failures.get(client);
    this.#failures.delete(client);
    if (!existsSync(`${NETNS_DIR}/${namespace}`)) return;
    await this.start(client, namespace).catch((error: unknown) => {
      const failure = { namespace, error: messageOf(error) };
      this.#failures.set(client, failure);
      if (failure.error === previous?.error) return;
      this.#options.log.error('failed to start the DNS server of a container', failure);
    });
  }

  /** Tries again to start the servers that `adopt` could not start. */
  async retry(): Promise<void> {
    for (const [client, { namespace }] of [...this.#failures]) await this.adopt(client, namespace);
  }

  /** Closes the DNS sockets of the container `client`, so that the kernel can free its network namespace. */
  stop(client: string): void {
    this.#failures.delete(client);
    const resolver = this.#resolvers.get(client);
    if (resolver === undefined) return;
    this.#resolvers.delete(client);
    resolver.server.close();
    // Closing a netfilter socket can take several milliseconds, so the caller does not wait for it.
    resolver.redirect.close().catch((error: unknown) => {
      this.#options.log.warn('cannot close a netlink socket', { client, error: messageOf(error) });
    });
  }

  /** Closes the sockets of containers that have exited during the restart. Call it after the others have been adopted. */
  finishAdoption(): void {
    for (const fd of [...this.#kept.values()].flat()) closeSync(fd);
    this.#kept.clear();
  }

  stopAll(): void {
    for (const client of this.clients) this.stop(client);
    this.finishAdoption();
  }

  /** Stops all servers, and leaves their sockets open for the next shoald. */
  close(): void {
    const { dnsKeeperFile, log } = this.#options;
    const sockets = new Map(this.#kept);
    for (const { inode, listeners } of this.#resolvers.values()) sockets.set(inode, listeners);
    if (dnsKeeperFile !== undefined) keepSockets(dnsKeeperFile, sockets, log);
    this.stopAll();
  }

  #openSockets(netnsPath: string, inode: number): readonly [number, ...Listeners] {
    const kept = this.#kept.get(inode);
    if (kept === undefined)
      return openSockets(netnsPath, ['netfilter', 'udp-listener', 'tcp-listener'], LISTENER);
    const opened = openSockets(netnsPath, ['netfilter']);
    this.#kept.delete(inode);
    return [...opened, ...kept];
  }

  #create(client: string, netnsPath: string, inode: number): Resolver {
    const { clock, random, log, onLookup } = this.#options;
    const [netfilter, udp, tcp] = this.#openSockets(netnsPath, inode);
    const server = new DnsServer({
      client,
      names: this.#names,
      forwarder: this.#forwarder,
      upstreamsOf: (answer) => containerUpstreams(answer, netnsPath),
      onLookup: onLookup && ((name, isFound) => onLookup(client, name, isFound)),
      clock,
      random,
      log,
    });
    const redirect = new DnsRedirect({ netnsPath, netfilter, clock, log });
    const ready = server.listen({ fd: udp }, { fd: tcp }).then((ports) => redirect.install(ports));
    return { inode, listeners: [udp, tcp], server, redirect, ready };
  }
}
