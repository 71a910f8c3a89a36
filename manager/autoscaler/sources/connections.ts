/** A connection that can be closed by its owner or lost at any time. */
export interface Connection {
  /** True once the connection is unusable. */
  readonly closed: boolean;
  /** Never throws. */
  close(): void;
}

type Shared<C> = {
  readonly holders: Set<object>;
  connection: C | undefined;
  opening: Promise<C> | undefined;
};

/**
 * A pool with one shared connection per server. A connection is opened for its first user and closed when the last one
 * releases it. `open` must have its own timeout, because it is not cancelled when a waiting user gives up.
 */
export class Connections<C extends Connection> {
  readonly #shared = new Map<string, Shared<C>>();

  /** Number of servers whose connection has at least one user. */
  get size(): number {
    return this.#shared.size;
  }

  lease(): Lease<C> {
    return new Lease<C>(this.#shared);
  }
}

/** One user's hold on a pooled connection. A lease holds at most one connection, the most recently requested one. */
export class Lease<C extends Connection> {
  readonly #shared: Map<string, Shared<C>>;
  #held: string | undefined;
  #closed = false;

  constructor(shared: Map<string, Shared<C>>) {
    this.#shared = shared;
  }

  /** Returns the connection for `id`, which identifies a server and its credentials. Rejects if `open` fails. */
  async use(id: string, open: () => Promise<C>): Promise<C> {
    if (this.#closed) throw new Error('the metric source is closed');
    if (this.#held !== id) this.release();
    this.#held = id;
    const entry = this.#entry(id);
    entry.holders.add(this);
    if (entry.connection !== undefined && !entry.connection.closed) return entry.connection;
    entry.connection = undefined;
    entry.opening ??= this.#open(id, entry, open);
    return await entry.opening;
  }

  /** Releases the connection. The next `use` acquires one again. */
  release(): void {
    const id = this.#held;
    this.#held = undefined;
    const entry = id === undefined ? undefined : this.#shared.get(id);
    if (id === undefined || entry === undefined) return;
    entry.holders.delete(this);
    if (entry.holders.size > 0) return;
    this.#shared.delete(id);
    entry.connection?.close();
  }

  close(): void {
    this.#closed = true;
    this.release();
  }

  #entry(id: string): Shared<C> {
    const known = this.#shared.get(id);
    if (known !== undefined) return known;
    const created: Shared<C> = { holders: new Set(), connection: undefined, opening: undefined };
    this.#shared.set(id, created);
    return created;
  }

  async #open(id: string, entry: Shared<C>, open: () => Promise<C>): Promise<C> {
    try {
      const connection = await open();
      // Close the connection if all users released it while it was opening.
      if (this.#shared.get(id) !== entry) connection.close();
      else entry.connection = connection;
      return connection;
    } finally {
      entry.opening = undefined;
    }
  }
}
