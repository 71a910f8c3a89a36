import { CLUSTER_HEADER, type DaemonIdentity } from '../../../shared/docker/api/identity.ts';
import { messageOf } from '../../../shared/errors.ts';
import {
  type ClusterTie,
  isForeign,
  type OtherClusterError,
  otherClusterError,
} from '../cluster-tie.ts';
import { type Connection, NoDaemonError } from './connection.ts';
import type { Context } from './contexts.ts';
import { checkBeforeWrite, recordGreeting } from './daemon-version.ts';
import type { Contact } from './learn-cluster.ts';

type Warn = (text: string) => void;

/**
 * Keeps a command within the cluster of its context. The client checks each connection, so that it can choose another
 * manager, and the daemon checks each request, because its host can change its cluster at any time.
 */
export class ContextGuard {
  readonly #context: Context;
  readonly #directory: string;
  #tie: ClusterTie | undefined;
  readonly #seen = new Map<string, DaemonIdentity>();
  readonly #activeManagers = new Set<string>();
  #hasLearned = false;
  /** Whether the command has replaced the context's cluster. */
  #hasMoved = false;

  constructor(context: Context, directory: string) {
    this.#context = context;
    this.#directory = directory;
    this.#tie = context.tie;
  }

  get tie(): ClusterTie | undefined {
    return this.#tie;
  }

  /** The headers that make a daemon of another cluster reject a request. */
  get headers(): Readonly<Record<string, string>> {
    return this.#tie === undefined ? {} : { [CLUSTER_HEADER]: this.#tie.cluster };
  }

  /** Returns the daemon's `Swarm` header. Throws OtherClusterError if the daemon is in another cluster. */
  async check(url: string, connection: Connection): Promise<string> {
    const greeting = await connection.ping().catch((cause: unknown) => {
      if (cause instanceof NoDaemonError) throw cause;
      connection.close();
      const message = `cannot connect to the daemon at ${url}: ${messageOf(cause)}`;
      throw new NoDaemonError(message, { cause });
    });
    recordGreeting(connection, greeting);
    const { swarmState, identity } = greeting;
    // The refusal of an outdated daemon is more useful than the error for its missing identity.
    if (identity === undefined && this.#tie) await checkBeforeWrite(url, connection);
    if (swarmState === 'active/manager') this.#activeManagers.add(url);
    this.#verify(url, connection, identity);
    return swarmState;
  }

  /** Returns the error for a daemon that is in `cluster`, or undefined if the context has no cluster. */
  refusal(url: string, cluster: string): OtherClusterError | undefined {
    return this.#tie && otherClusterError(this.#context.name, this.#tie, url, cluster);
  }

  /**
   * Updates the context from the daemon that a command has selected. This needs no request unless the context is new or
   * the managers have changed. `open` connects to another address of the context.
   */
  async learn(
    url: string,
    connection: Connection,
    open: (url: string) => Promise<Connection>,
    warn: Warn,
  ): Promise<void> {
    const daemon = this.#seen.get(url);
    if (this.#hasLearned || !daemon?.cluster || !this.#context.managers.includes(url)) return;
    if (this.#tie === undefined || this.#isOutdated(url, daemon, this.#tie)) {
      const { learnCluster } = await import('./learn-cluster.ts');
      const contact: Contact = {
        url,
        connection,
        daemon,
        seen: this.#seen,
        activeManagers: this.#activeManagers,
        probe: async (other) => void (await this.check(other, await open(other))),
      };
      this.#tie = await learnCluster(this.#context, this.#directory, contact, warn);
    }
    this.#hasLearned = true;
  }

  /**
   * Accepts the cluster that the command has just created or restored on a daemon, or any if it has none. The context follows, unless its other
   * addresses are those of a cluster that the daemon was not part of.
   */
  async adopt(url: string, connection: Connection, warn: Warn): Promise<void> {
    const [before, wasMember] = [this.#tie, Boolean(this.#seen.get(url)?.nodeId)];
    this.#tie = undefined;
    this.#hasLearned = true;
    await this.check(url, connection);
    const daemon = this.#seen.get(url);
    const { saveTie, tieOf } = await import('./learn-cluster.ts');
    const isSame = before !== undefined && before.cluster === daemon?.cluster;
    this.#tie = isSame ? before : daemon?.cluster ? tieOf(url, daemon) : undefined;
    this.#hasMoved ||= !isSame && (wasMember || this.#context.managers.length === 1);
    if (this.#hasMoved) await saveTie(this.#context.name, this.#directory, this.#tie, warn);
  }

  #isOutdated(url: string, daemon: DaemonIdentity, tie: ClusterTie): boolean {
    if (!this.#context.isShoal || !this.#activeManagers.has(url)) return false;
    const key = (ids: readonly string[]) => ids.toSorted().join();
    const hasForeign = [...this.#seen.values()].some((other) => isForeign(tie, other));
    return hasForeign || key(daemon.managerIds) !== key(tie.managerIds);
  }

  #verify(url: string, connection: Connection, daemon: DaemonIdentity | undefined): void {
    if (daemon === undefined) {
      if (this.#tie === undefined) return;
      connection.close();
      throw new NoDaemonError(
        `the daemon at ${url} does not report its cluster: check that the address is that of a Shoal host`,
      );
    }
    this.#seen.set(url, daemon);
    if (this.#tie === undefined || !isForeign(this.#tie, daemon)) return;
    connection.close();
    throw otherClusterError(this.#context.name, this.#tie, url, daemon.cluster);
  }
}
