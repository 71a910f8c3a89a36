import { close, readSync, write } from 'node:fs';
import { constants } from 'node:os';
import { promisify } from 'node:util';
import type { Clock } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import { onNftablesChange, openSockets, systemError } from '../../kernel/io/namespace-sockets.ts';
import { errnoOf } from '../../kernel/netlink.ts';
import { type ListenerPorts, redirectTransaction, tableRequest } from '../redirect.ts';

/**
 * Minimum time between two checks that a container's DNS redirect rules still exist. The interval bounds the work for a
 * container that changes its firewall constantly.
 */
const CHECK_INTERVAL_MS = 20;
/** A socket's receive buffer holds fewer messages than this. */
const MAX_REPLIES = 1024;
const NOT_FOUND = -constants.errno.ENOENT;

// Writing to or closing a netlink socket can wait for kernel locks, so both run in the thread pool.
const writeAsync = promisify(write);
const closeAsync = promisify(close);

/** Only the start of each reply is needed. The kernel discards the rest. */
const replyBuffer = new Uint8Array(32);
/**
 * Caches the last encoded nftables transaction. It can usually be reused, because nearly all containers have the same
 * DNS listener ports.
 */
let encoded: (ListenerPorts & { transaction: Uint8Array }) | undefined;

export type DnsRedirectDeps = Readonly<{
  netnsPath: string;
  /** A netfilter netlink socket in the container's network namespace. `DnsRedirect.close()` closes it. */
  netfilter: number;
  clock: Clock;
  log: Log;
}>;

/** Installs the rules that redirect 127.0.0.11:53 in one container, and restores them after the container flushes its ruleset. */
export class DnsRedirect {
  readonly #deps: DnsRedirectDeps;
  #pending: Promise<unknown> = Promise.resolve();
  #cancel: (() => void) | undefined;
  #isClosed = false;

  constructor(deps: DnsRedirectDeps) {
    this.#deps = deps;
  }

  async install(ports: ListenerPorts): Promise<void> {
    if (this.#isClosed) return;
    const installed = addRules(this.#deps.netfilter, ports);
    this.#pending = Promise.allSettled([installed]);
    await installed;
    this.#watch(ports);
  }

  /** Stops watching the container's ruleset. The redirect rules stay in place. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancel?.();
    await this.#pending;
    await closeAsync(this.#deps.netfilter);
  }

  #watch(ports: ListenerPorts): void {
    if (this.#isClosed) return;
    this.#cancel = onNftablesChange(this.#deps.netfilter, () => {
      this.#pending = this.#restore(ports)
        .catch((error: unknown) => this.#warn(error))
        .then(() => this.#watchLater(ports));
    });
  }

  #watchLater(ports: ListenerPorts): void {
    if (this.#isClosed) return;
    const timer = this.#deps.clock.after(CHECK_INTERVAL_MS, () => {
      try {
        this.#watch(ports);
      } catch (error) {
        this.#warn(error);
      }
    });
    this.#cancel = () => timer.cancel();
  }

  async #restore(ports: ListenerPorts): Promise<void> {
    const { netnsPath, netfilter } = this.#deps;
    readReplies(netfilter);
    // Use a new socket. On the socket that is subscribed to nftables changes, notifications could fill the buffer and
    // cause replies to be dropped.
    const [fd] = openSockets(netnsPath, ['netfilter']);
    try {
      if ((await request(fd, tableRequest())) === NOT_FOUND) await addRules(fd, ports);
    } finally {
      await closeAsync(fd);
    }
  }

  #warn(error: unknown): void {
    const { netnsPath, log } = this.#deps;
    log.warn('cannot restore the DNS rules of a container', { netnsPath, error: messageOf(error) });
  }
}

async function addRules(fd: number, ports: ListenerPorts): Promise<void> {
  if (encoded?.udp !== ports.udp || encoded.tcp !== ports.tcp) {
    encoded = { ...ports, transaction: redirectTransaction(ports) };
  }
  const errno = await request(fd, encoded.transaction);
  if (errno !== 0) throw systemError('add nftables rules', errno);
}

/**
 * Sends netlink messages and returns the first negative errno in the replies, or 0. The kernel queues all replies
 * before the write returns.
 */
async function request(fd: number, messages: Uint8Array): Promise<number> {
  await writeAsync(fd, messages);
  return readReplies(fd);
}

/** Reads all queued messages from a netlink socket. Returns the first negative errno in them, or 0. */
function readReplies(fd: number): number {
  let errno = 0;
  for (let count = 0; count < MAX_REPLIES; count++) {
    try {
      const length = readSync(fd, replyBuffer);
      errno ||= errnoOf(replyBuffer.subarray(0, length));
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'EAGAIN') break;
      // ENOBUFS only reports that notifications were dropped.
      if (code !== 'ENOBUFS') throw error;
    }
  }
  return errno;
}
