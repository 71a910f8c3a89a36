import type { LinkState, NamespaceState, TableState } from '../kernel/state.ts';
import { setNames, type TableShape } from '../kernel/tables.ts';
import type { Family } from '../model/family.ts';
import { MultiMap } from '../model/multimap.ts';

/** Two states for `diff`. Both can omit the entries that they have in common, except for links. */
export type Transition = Readonly<{ before: NamespaceState; after: NamespaceState }>;

/** The IPv4 table of a namespace, and its IPv6 table if IPv6 is managed there. */
export type Shapes = readonly [TableShape, TableShape?];

/** The value that one part wants for a key. */
type Claim<V> = Readonly<{ entries: Entries<V>; part: string; key: string; value: V }>;
type AnyClaim = Claim<string> | Claim<readonly string[]>;
type Delta<V> = Readonly<Record<keyof Transition, Map<string, V>>>;

/** One collection of a namespace, such as its routes, and the claims that its values come from. */
class Entries<V> {
  readonly values = new Map<string, V>();
  readonly #claims = new MultiMap<Claim<V>>();
  readonly #touched = new Set<string>();

  add(part: string, key: string, value: V): Claim<V> {
    const claim = { entries: this, part, key, value };
    this.#claims.add(key, claim);
    this.#touched.add(key);
    return claim;
  }

  static withdraw<V>(claim: Claim<V>): void {
    claim.entries.#claims.delete(claim.key, claim);
    claim.entries.#touched.add(claim.key);
  }

  /** Updates `values`, and returns the old and new values of the keys that have changed. */
  commit(): Delta<V> {
    const [before, after] = [new Map<string, V>(), new Map<string, V>()];
    for (const key of this.#touched) {
      let winner: Claim<V> | undefined;
      for (const claim of this.#claims.get(key)) {
        if (winner === undefined || claim.part >= winner.part) winner = claim;
      }
      const old = this.values.get(key);
      if (old === winner?.value) continue;
      if (old !== undefined) before.set(key, old);
      if (winner === undefined) {
        this.values.delete(key);
      } else {
        this.values.set(key, winner.value);
        after.set(key, winner.value);
      }
    }
    this.#touched.clear();
    return { before, after };
  }
}

/** The elements of one nftables table. */
class Table {
  readonly state: TableState;
  readonly slots = new Entries<readonly string[]>();
  readonly #sets: ReadonlyMap<string, Entries<string>>;

  constructor(shape: TableShape) {
    this.#sets = new Map(setNames(shape).map((name) => [name, new Entries<string>()]));
    const sets = new Map([...this.#sets].map(([name, { values }]) => [name, values]));
    this.state = { fingerprint: shape.fingerprint, sets, slots: this.slots.values };
  }

  set(name: string): Entries<string> {
    const set = this.#sets.get(name);
    if (set === undefined) throw new RangeError(`the nftables table has no set "${name}"`);
    return set;
  }

  commit(): Record<keyof Transition, TableState> {
    const sets = [...this.#sets].map(([name, set]) => [name, set.commit()] as const);
    const changed = sets.filter(([, { before, after }]) => before.size + after.size > 0);
    const slots = this.slots.commit();
    const side = (when: keyof Transition) => ({
      fingerprint: this.state.fingerprint,
      sets: new Map(changed.map(([name, delta]) => [name, delta[when]])),
      slots: slots[when],
    });
    return { before: side('before'), after: side('after') };
  }
}

/** Records the entries of one part. Keys and values have the form that `NamespaceState` describes. */
export interface PartWriter {
  address(entry: string): void;
  route(key: string, value: string): void;
  neighbour(key: string, mac: string): void;
  forwarding(mac: string, address: string): void;
  rule(entry: string): void;
  element(family: Family, set: string, key: string, value?: string): void;
  slots(family: Family, key: string, backends: readonly string[]): void;
}

/**
 * The desired state of a namespace as the union of named parts, such as one service or one peer. Replacing a part takes
 * time in proportion to that part. An entry exists as long as any part has it. If parts disagree about a value, the
 * part whose name sorts last wins, so the state does not depend on the order of the changes.
 */
export class DesiredState {
  readonly shapes: Shapes;
  links: ReadonlyMap<string, LinkState> = new Map();
  readonly #parts = new Map<string, readonly AnyClaim[]>();
  readonly #addresses = new Entries<string>();
  readonly #routes = new Entries<string>();
  readonly #neighbours = new Entries<string>();
  readonly #forwarding = new Entries<string>();
  readonly #rules = new Entries<string>();
  readonly #addressSet = new Set<string>();
  readonly #ruleSet = new Set<string>();
  readonly #table: Table;
  readonly #table6: Table | undefined;
  #isDirty = false;
  /** The part that `setPart` is writing. */
  #part = { name: '', claims: [] as AnyClaim[] };
  readonly #writer: PartWriter = {
    address: (entry) => this.#claim(this.#addresses, entry, ''),
    route: (key, value) => this.#claim(this.#routes, key, value),
    neighbour: (key, mac) => this.#claim(this.#neighbours, key, mac),
    forwarding: (mac, address) => this.#claim(this.#forwarding, mac, address),
    rule: (entry) => this.#claim(this.#rules, entry, ''),
    element: (family, set, key, value = '') =>
      this.#claim(this.#tableOf(family).set(set), key, value),
    slots: (family, key, backends) => {
      this.#part.claims.push(this.#tableOf(family).slots.add(this.#part.name, key, backends));
    },
  };

  constructor(shapes: Shapes) {
    this.shapes = shapes;
    this.#table = new Table(shapes[0]);
    this.#table6 = shapes[1] && new Table(shapes[1]);
  }

  /** The committed state. The next `commit` modifies its collections in place, except for the links. */
  get state(): NamespaceState {
    return {
      links: this.links,
      addresses: this.#addressSet,
      routes: this.#routes.values,
      neighbours: this.#neighbours.values,
      forwarding: this.#forwarding.values,
      rules: this.#ruleSet,
      table: this.#table.state,
      ...(this.#table6 && { table6: this.#table6.state }),
    };
  }

  /** Reports whether `state` was returned by this object, and at most its links have been replaced since. */
  owns(state: NamespaceState): boolean {
    return state.routes === this.#routes.values;
  }

  /** Replaces the entries of a part with those that `write` records. A part without entries is removed. */
  setPart(name: string, write: (part: PartWriter) => void): void {
    const old = this.#parts.get(name);
    for (const claim of old ?? []) Entries.withdraw<unknown>(claim);
    const claims: AnyClaim[] = [];
    this.#part = { name, claims };
    write(this.#writer);
    // The copy has no spare capacity.
    if (claims.length > 0) this.#parts.set(name, claims.slice());
    else this.#parts.delete(name);
    this.#isDirty ||= old !== undefined || claims.length > 0;
  }

  /**
   * Applies the replaced parts to `state`, and returns the entries that have changed. `actualLinks` are the links that
   * the kernel has. Returns undefined if no part has been replaced and the links are the desired ones.
   */
  commit(actualLinks = this.links): Transition | undefined {
    if (!this.#isDirty && actualLinks === this.links) return undefined;
    this.#isDirty = false;
    const addresses = commitToSet(this.#addresses, this.#addressSet);
    const rules = commitToSet(this.#rules, this.#ruleSet);
    const routes = this.#routes.commit();
    const neighbours = this.#neighbours.commit();
    const forwarding = this.#forwarding.commit();
    const [table, table6] = [this.#table.commit(), this.#table6?.commit()];
    const side = (when: keyof Transition): NamespaceState => ({
      links: when === 'before' ? actualLinks : this.links,
      addresses: new Set(addresses[when].keys()),
      routes: routes[when],
      neighbours: neighbours[when],
      forwarding: forwarding[when],
      rules: new Set(rules[when].keys()),
      table: table[when],
      table6: table6?.[when],
    });
    return { before: side('before'), after: side('after') };
  }

  #claim(entries: Entries<string>, key: string, value: string): void {
    this.#part.claims.push(entries.add(this.#part.name, key, value));
  }

  #tableOf({ version }: Family): Table {
    const table = version === 4 ? this.#table : this.#table6;
    if (table === undefined) throw new RangeError('the namespace has no IPv6 table');
    return table;
  }
}

function commitToSet(entries: Entries<string>, set: Set<string>): Delta<string> {
  const delta = entries.commit();
  for (const key of delta.before.keys()) set.delete(key);
  for (const key of delta.after.keys()) set.add(key);
  return delta;
}
