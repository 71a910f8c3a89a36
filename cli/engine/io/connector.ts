import { DETACHED_MANAGER } from '../../../shared/docker/api/identity.ts';
import { messageOf } from '../../../shared/errors.ts';
import { OtherClusterError } from '../cluster-tie.ts';
import { isRemoteAddress, parseAddress } from './address.ts';
import { type Connection, NoDaemonError, PROBE_TIMEOUT_MS } from './connection.ts';
import type { ContextGuard } from './context-guard.ts';
import { recordGreeting } from './daemon-version.ts';
import { DirectConnection, type TlsSettings } from './direct-connection.ts';

/** The daemons that a command can use, in the order in which they are tried. */
export type Destination = Readonly<{
  addresses: readonly string[];
  /** The name of the context that lists the addresses. */
  context?: string;
  /** Refuses the daemons that are not in the context's cluster. */
  guard?: ContextGuard;
  /** Loads the TLS settings for a `tcp://` address. Returns undefined for an unencrypted connection. */
  tls?: () => TlsSettings | undefined;
  /** Set if no user can answer a prompt or read a warning. The context is then not updated either. */
  isUnattended?: boolean;
}>;

/**
 * When a command can use another manager of its context: never, because it changes the host itself; only before its first
 * request; or at any time, because its requests are independent of each other.
 */
export type Failover = 'never' | 'at-start' | 'any-time';

/** Number of server errors after which another manager is tried. A single error is usually an election. */
const MAX_FAILURES = 2;

/** Selects a daemon at the first request, and reconnects for a later request if necessary. It never repeats a request. */
export class Connector {
  readonly #resolve: () => Destination;
  #failover: Failover;
  readonly #warn: (text: string) => void;
  #destination: Destination | undefined;
  #current: Readonly<{ url: string; connection: Connection }> | undefined;
  #opening: Promise<Connection> | undefined;
  /** The connections by address. They are reused, because each SSH login can prompt the user. */
  #connections = new Map<string, Connection>();
  /** Number of server errors since the current daemon was selected. */
  #failures = 0;
  /** The warnings that were printed. An outage would repeat them with every attempt. */
  readonly #warned = new Set<string>();
  #hasFoundManager = false;

  /** `resolve` is called on first use, so that a broken context does not affect the commands that need no daemon. */
  constructor(
    resolve: () => Destination,
    failover: Failover = 'at-start',
    warn: (text: string) => void = () => undefined,
  ) {
    this.#warn = warn;
    this.#resolve = resolve;
    this.#failover = failover;
  }

  get destination(): Destination {
    this.#destination ??= this.#resolve();
    return this.#destination;
  }

  /** The address of the selected daemon, or the first address before a daemon is selected. */
  get url(): string {
    return this.#current?.url ?? this.destination.addresses[0] ?? '';
  }

  get isRemote(): boolean {
    return isRemoteAddress(parseAddress(this.url));
  }

  /** Whether the command acts on one host, instead of on the cluster. */
  get isForOneHost(): boolean {
    return this.#failover === 'never';
  }

  /** Whether a later request can go to another manager. */
  get canFailOver(): boolean {
    return this.#failover === 'any-time' && this.#hasFoundManager;
  }

  /** Lets a command use another manager from now on, once its remaining requests no longer concern a single host. */
  allowFailover(): void {
    this.#failover = 'any-time';
    this.#hasFoundManager ||= this.#current !== undefined && this.destination.addresses.length > 1;
  }

  /** Returns a connector for other addresses, with the same TLS settings. */
  withAddresses(addresses: readonly string[]): Connector {
    const resolve = () => ({ ...this.destination, addresses });
    const connector = new Connector(resolve, this.#failover, this.#warn);
    connector.#connections = this.#connections;
    return connector;
  }

  /** Records that a daemon cannot serve the cluster's state, for example because it is cut off from the other managers. */
  reportFailure(connection: Connection): void {
    if (connection === this.#current?.connection) this.#failures += 1;
  }

  /** Accepts the cluster that the command has just created or restored on the selected daemon. */
  async adoptCluster(): Promise<void> {
    if (this.#current === undefined) return;
    const { url, connection } = this.#current;
    await this.destination.guard?.adopt(url, connection, this.#warn);
  }

  async connection(): Promise<Connection> {
    const isFailing = this.canFailOver && this.#failures >= MAX_FAILURES;
    if (this.#current?.connection.isOpen && !isFailing) return this.#current.connection;
    this.#opening ??= this.#select().finally(() => {
      this.#opening = undefined;
    });
    return this.#opening;
  }

  async #select(): Promise<Connection> {
    const { addresses, guard, isUnattended } = this.destination;
    const canChoose =
      this.#failover === 'any-time' ||
      (this.#failover === 'at-start' && this.#current === undefined);
    const { url, connection } =
      canChoose && addresses.length > 1
        ? await this.#findManager(addresses)
        : await this.#useOnly(this.url).catch((error: unknown) => this.#explainFailover(error));
    const open = (other: string) => this.#open(other, PROBE_TIMEOUT_MS / 1_000);
    if (!isUnattended) await guard?.learn(url, connection, open, this.#warn);
    this.#current = { url, connection };
    this.#failures = 0;
    return connection;
  }

  async #useOnly(url: string) {
    const connection = await this.#open(url);
    await this.destination.guard?.check(url, connection);
    return { url, connection };
  }

  #explainFailover(error: unknown): never {
    if (this.#failover !== 'never' || this.destination.addresses.length === 1) throw error;
    if (error instanceof OtherClusterError) throw error;
    const hint =
      'This command changes a single host, so it does not use another manager: select one with --host';
    throw new NoDaemonError(`${messageOf(error)}. ${hint}`, { cause: error });
  }

  /**
   * Returns the next active manager. If there is none at the start, returns the first daemon that responds, which can
   * explain why. A running command would stay with that daemon after the managers are back, so it gets an error instead.
   */
  async #findManager(addresses: readonly string[]) {
    const skipped: { url: string; connection: Connection }[] = [];
    const detached: typeof skipped = [];
    let found: (typeof skipped)[number] | undefined;
    const refusals: OtherClusterError[] = [];
    const previous = this.#current?.url;
    const next = previous === undefined ? 0 : addresses.indexOf(previous) + 1;
    for (const url of [...addresses.slice(next), ...addresses.slice(0, next)]) {
      try {
        const connection = await this.#open(url, PROBE_TIMEOUT_MS / 1_000);
        const { guard } = this.destination;
        const state = await (guard?.check(url, connection) ?? swarmStateOf(connection));
        if (state === 'active/manager') {
          found = { url, connection };
          break;
        }
        if (state === DETACHED_MANAGER) detached.push({ url, connection });
        else {
          skipped.push({ url, connection });
          this.#warnOnce(`${url} is not an active manager (${state})`);
        }
      } catch (error) {
        const isRefusal = error instanceof OtherClusterError;
        if (isRefusal) refusals.push(error);
        this.#warnOnce(isRefusal ? `${url} belongs to another cluster` : messageOf(error));
      }
    }
    // Without a quorum, any manager can explain that.
    if (found === undefined) found = detached.shift();
    else
      for (const { url } of detached)
        this.#warnOnce(`the manager at ${url} does not reach the leader`);
    this.#hasFoundManager ||= found !== undefined;
    if (this.#current === undefined) found ??= skipped.shift();
    for (const { connection } of [...skipped, ...detached]) connection.close();
    // A running command keeps waiting for the managers that are only unreachable.
    const isFinal = previous === undefined || refusals.length === addresses.length;
    if (found === undefined && isFinal && refusals[0] !== undefined) throw refusals[0];
    if (found === undefined)
      throw new NoDaemonError(
        `cannot connect to any manager of context "${this.destination.context}"`,
      );
    if (found.url !== (previous ?? addresses[0])) this.#warn(`using ${found.url}`);
    return found;
  }

  #warnOnce(text: string): void {
    if (!this.#warned.has(text)) this.#warn(text);
    this.#warned.add(text);
  }

  async #open(url: string, connectTimeoutSeconds?: number): Promise<Connection> {
    const known = this.#connections.get(url);
    const connection = known?.isOpen ? known : await this.#connect(url, connectTimeoutSeconds);
    this.#connections.set(url, connection);
    return connection;
  }

  async #connect(url: string, connectTimeoutSeconds?: number): Promise<Connection> {
    const address = parseAddress(url);
    if (address.kind === 'https') {
      const { TokenConnection, tokenOf } = await import('./token-connection.ts');
      const { host, port } = address;
      return TokenConnection.open(url, { host, port }, tokenOf(process.env), this.#warn);
    }
    if (address.kind !== 'ssh') {
      const tls = address.kind === 'tcp' ? this.destination.tls?.() : undefined;
      return new DirectConnection(url, address, tls);
    }
    // Imported lazily, because local commands need neither. HTTP/2 is loaded while ssh connects.
    const { startRelay } = await import('./ssh-process.ts');
    const [relay, { SshConnection }] = await Promise.all([
      startRelay(url, address, connectTimeoutSeconds, this.destination.isUnattended),
      import('./ssh-connection.ts'),
    ]);
    const connection = new SshConnection(url, relay);
    recordGreeting(connection, relay.greeting);
    return connection;
  }
}

async function swarmStateOf(connection: Connection): Promise<string> {
  return (await connection.ping()).swarmState;
}
