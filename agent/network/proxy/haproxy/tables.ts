/**
 * The maps that the rules read, in the order in which entries are added. Entries are removed in the reverse order, so
 * that a request never finds an entry whose dependencies are missing. The README describes the keys and values.
 */
export const MAPS = [
  'settings',
  'header-peers',
  'protocol-peers',
  'local-range',
  'challenges',
  'certificates',
  'http2',
  'owners',
  'queues',
  'websockets',
  'own-tasks',
  'allowed',
  'texts',
  'origins',
  'canaries',
  'auth-targets',
  'internal',
  'guards',
  'routes',
  'hosts',
  'direct-http',
  'direct-https',
] as const;

export type MapName = (typeof MAPS)[number];

/** `servers` and `users` are parts of the configuration file. Servers can also change at run time. */
export type TableName = MapName | 'servers' | 'users';

export type Entry = readonly [table: TableName, key: string, value: string];

/** The difference between the desired and the actual value of an entry. Undefined means that the entry is absent. */
export type Change = Readonly<{
  table: TableName;
  key: string;
  from: string | undefined;
  to: string | undefined;
}>;

/** Returns the backend in a key of the table `servers`. */
export const backendOf = (key: string) => key.slice(0, key.indexOf('/'));

/** The state of the proxy, as tables of strings. */
export class Tables {
  readonly #tables = new Map<TableName, Map<string, string>>();

  of(name: TableName): Map<string, string> {
    const table = this.#tables.get(name) ?? new Map<string, string>();
    this.#tables.set(name, table);
    return table;
  }

  *entries(): Generator<Entry> {
    for (const [name, table] of this.#tables) {
      for (const [key, value] of table) yield [name, key, value];
    }
  }

  copy(): Tables {
    const copy = new Tables();
    for (const [name, table] of this.#tables) copy.#tables.set(name, new Map(table));
    return copy;
  }

  record({ table, key, to }: Change): void {
    if (to === undefined) this.of(table).delete(key);
    else this.of(table).set(key, to);
  }
}

/** Tables whose entries are replaced in groups, and that track which entries have changed. */
export class DesiredTables extends Tables {
  readonly #groups = new Map<string, Entry[]>();
  /** The entry that is in effect for each key. Another group can take a key over before the first one releases it. */
  readonly #current = new Map<string, Entry>();
  readonly #touched = new Map<string, Entry>();

  replace(group: string, entries: Entry[]): void {
    for (const entry of this.#groups.get(group) ?? []) {
      const id = idOf(entry);
      if (this.#current.get(id) !== entry) continue;
      this.#current.delete(id);
      this.of(entry[0]).delete(entry[1]);
      this.#touched.set(id, entry);
    }
    for (const entry of entries) {
      this.#current.set(idOf(entry), entry);
      this.of(entry[0]).set(entry[1], entry[2]);
      this.#touched.set(idOf(entry), entry);
    }
    if (entries.length === 0) this.#groups.delete(group);
    else this.#groups.set(group, entries);
  }

  /** Makes the next `takeChanges` compare all entries. */
  touchAll(actual: Tables): void {
    for (const entry of this.entries()) {
      if (actual.of(entry[0]).get(entry[1]) !== entry[2]) this.#touched.set(idOf(entry), entry);
    }
    for (const entry of actual.entries()) {
      if (!this.of(entry[0]).has(entry[1])) this.#touched.set(idOf(entry), entry);
    }
  }

  /**
   * Returns the differences from `actual` among the entries that were touched since the previous call. Unused allow lists
   * stay until the next reload, because before HAProxy 2.9, each deletion scans the whole map.
   */
  takeChanges(actual: Tables): Change[] {
    const changes = [...this.#touched.values()].map(([table, key]) => ({
      table,
      key,
      from: actual.of(table).get(key),
      to: this.of(table).get(key),
    }));
    this.#touched.clear();
    return changes.filter(
      ({ table, from, to }) => from !== to && (table !== 'allowed' || to !== undefined),
    );
  }
}

function idOf([table, key]: Entry): string {
  return `${table} ${key}`;
}
