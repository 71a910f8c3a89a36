import { messageOf } from '../../../shared/errors.ts';
import { isRemoteAddress, parseAddress } from './address.ts';
import { type Connection, NoDaemonError, PROBE_TIMEOUT_MS } from './connection.ts';
import { DirectConnection, type TlsSettings } from './direct-connection.ts';

/** The daemons that a command can use, in the order in which they are tried. */
export type Destination = Readonly<{
  addresses: readonly string[];
  /** The name of the context that lists the addresses. */
  context?: string;
  /** Loads the TLS settings for a `tcp://` address. Returns undefined for an unencrypted connection. */
  tls?: () => TlsSettings | undefined;
}>;

/**
 * When a command can use another manager of its context: never, because it changes the host itself; only before its first
 * request; or at any time, because its requests are independent of each other.
 */
export type Failover = 'never' | 'at-start' | 'any-time';

/** Selects a daemon at the first request, and reconnects for a later request if necessary. It never repeats a request. */
export class Connector {
  readonly #resolve: () => Destination;
  readonly #failover: Failover;
  readonly #warn: (text: string) => void;
  #destination: Destination | undefined;
  #current: Readonly<{ url: string; connection: Connection }> | undefined;
  #opening: Promise<Connection> | undefined;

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

  /** Returns a connector for one other address, with the same TLS settings. */
  withAddress(address: string): Connector {
    const resolve = () => ({ ...this.destination, addresses: [address] });
    return new Connector(resolve, this.#failover, this.#warn);
  }

  async connection(): Promise<Connection> {
    if (this.#current?.connection.isOpen) return this.#current.connection;
    this.#opening ??= this.#select().finally(() => {
      this.#opening = undefined;
    });
    return this.#opening;
  }

  async #select(): Promise<Connection> {
    const { addresses } = this.destination;
    const canChoose =
      this.#failover === 'any-time' ||
      (this.#failover === 'at-start' && this.#current === undefined);
    this.#current =
      canChoose && addresses.length > 1
        ? await this.#findManager(addresses)
        : {
            url: this.url,
            connection: await this.#open(this.url).catch((error: unknown) =>
              this.#explainFailover(error),
            ),
          };
    return this.#current.connection;
  }

  #explainFailover(error: unknown): never {
    if (this.#failover !== 'never' || this.destination.addresses.length === 1) throw error;
    const hint =
      'This command changes a single host, so it does not use another manager: select one with --host';
    throw new NoDaemonError(`${messageOf(error)}. ${hint}`, { cause: error });
  }

  /**
   * Returns the first active manager. If there is none at the start, returns the first daemon that responds, which can
   * explain why. A running command would stay with that daemon after the managers are back, so it gets an error instead.
   */
  async #findManager(addresses: readonly string[]) {
    const skipped: { url: string; connection: Connection }[] = [];
    let found: (typeof skipped)[number] | undefined;
    for (const url of addresses) {
      try {
        const connection = await this.#open(url, PROBE_TIMEOUT_MS / 1_000);
        const state = await connection.swarmState();
        if (state === 'active/manager') {
          found = { url, connection };
          break;
        }
        skipped.push({ url, connection });
        this.#warn(`${url} is not an active manager (${state})`);
      } catch (error) {
        this.#warn(messageOf(error));
      }
    }
    if (this.#current === undefined) found ??= skipped.shift();
    for (const { connection } of skipped) connection.close();
    if (found === undefined)
      throw new NoDaemonError(
        `cannot connect to any manager of context "${this.destination.context}"`,
      );
    if (found.url !== addresses[0]) this.#warn(`using ${found.url}`);
    return found;
  }

  async #open(url: string, connectTimeoutSeconds?: number): Promise<Connection> {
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
      startRelay(url, address, connectTimeoutSeconds),
      import('./ssh-connection.ts'),
    ]);
    return new SshConnection(url, relay);
  }
}
