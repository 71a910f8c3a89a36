import type { StoreObject } from '../gen/shoal/v1/objects.ts';

type Kind = NonNullable<StoreObject['kind']>;
export type Table = Kind['$case'];
export type ObjectOf<K extends Table> = { [Each in Kind as Each['$case']]: Each['value'] }[K];

/** The step from the previous format to `format`. */
export type Migration = Readonly<{
  format: number;
  store: StoreMigration;
  /** Absent if the data of a host is the same in both formats. */
  host?: HostMigration;
}>;

/** The part for the replicated store and for restored cluster backups. Every replica runs it, so it must be pure. */
export type StoreMigration = Readonly<{
  /** The conversions of one table are applied in this order. */
  conversions: readonly AnyConversion[];
  /** Runs after the conversions. While it is pending, no later migration can have a regrouping. */
  regrouping?: AnyRegrouping;
  /** Returns the objects to add, such as those of a new table. They exist only once the migration is committed. */
  create?: (stored: StoredObjects) => StoreObject[];
}>;

/** Converts one old shape in the objects of one table. */
export type Conversion<K extends Table> = Readonly<{
  table: K;
  /**
   * Returns the object in the new shape, or the same reference if it already has that shape. It must not throw, modify
   * its arguments, or change the object's id, name or `meta`.
   */
  convert(object: ObjectOf<K>, stored: StoredObjects): ObjectOf<K>;
  /**
   * Returns the object in a shape that the previous release stores without loss. Required if the new shape has a field
   * which that release lacks. The leader applies it to the objects that it writes before the migration is committed.
   */
  revert?(object: ObjectOf<K>): ObjectOf<K>;
}>;

export type AnyConversion = { [K in Table]: Conversion<K> }[Table];

/**
 * Converts a table in which one object does not become one object. The table is converted in independent groups. `Use` is
 * what one slot of a service contributes to a group, which is expanded again whenever that value changes. No function
 * may throw or modify its arguments.
 */
export type Regrouping<K extends Table, Use> = Readonly<{
  table: K;
  /** Returns the name of the group of an object in either shape. */
  groupOf(object: ObjectOf<K>): string;
  /** Reports whether the slots of a service can have uses. It avoids reading the tasks of the other services. */
  isUser(service: ObjectOf<'service'>): boolean;
  /** Returns the uses of a slot by the name of their group. Slot 1 always exists. The order of `tasks` differs between replicas. */
  usesOf(
    service: ObjectOf<'service'>,
    slot: number,
    tasks: readonly ObjectOf<'task'>[],
  ): ReadonlyMap<string, Use>;
  /** Returns the objects in the new shape. One that comes from a stored object has its `meta`, and any other has version 1. */
  expand(group: Group<K, Use>, stored: Pick<StoredObjects, 'get'>): ObjectOf<K>[];
  /**
   * Returns the objects to store for a group in the new shape. The previous release must be able to work with them, and
   * `expand` must restore as much as possible. A write is skipped if this result does not change.
   */
  fold(group: Group<K, Use>, stored: Pick<StoredObjects, 'get'>): ObjectOf<K>[];
}>;

export type AnyRegrouping = Regrouping<Table, unknown>;

/** `objects` are in id order, and `uses` have the same order on every replica. */
export type Group<K extends Table, Use> = Readonly<{
  name: string;
  objects: readonly ObjectOf<K>[];
  uses: readonly Use[];
}>;

/** The store in the previous format. A conversion runs again whenever something that it has read here changes. */
export interface StoredObjects {
  get<K extends Table>(table: K, id: string): ObjectOf<K> | undefined;
  /** Returns the objects of a table in id order. */
  all<K extends Table>(table: K): Iterable<ObjectOf<K>>;
  /** Returns the tasks of a service. The order differs between replicas, so the result must not depend on it. */
  tasksOfService(serviceId: string): Iterable<ObjectOf<'task'>>;
}

/** The part for the files and the container records of one host. */
export type HostMigration = Readonly<{
  /**
   * A POSIX shell script, which the Debian package also runs before it is unpacked. Its arguments are the state directory
   * and the run directory. It changes nothing, and prints a refusal if the host must reboot before the migration.
   */
  rebootCheck: string;
  /**
   * Converts the data. It runs again after a power loss, so it must leave converted records unchanged. The previous
   * release must be able to read the result, because a worker reinstalls that release if its upgrade fails.
   */
  convert(host: HostData, migration: Migration): Promise<void>;
}>;

/** Returns the new content of a record. Returns undefined for a record that is current or damaged. */
export type Rewrite = (bytes: Uint8Array) => Uint8Array | undefined;

/** The stored data of one host. Each record is replaced atomically and durably. */
export interface HostData {
  readonly state: HostDirectory;
  readonly run: HostDirectory;
  /** Rewrites the configuration of each container, which containerd stores. Running containers are not affected. */
  rewriteContainers(rewrite: Rewrite): Promise<void>;
  crc32(bytes: Uint8Array): number;
}

/** A directory of shoald. Paths are relative to it. */
export interface HostDirectory {
  /** Returns the names in a subdirectory, or none if it is missing. */
  list(path: string): Promise<readonly string[]>;
  /** Skips a file that is missing or that the disk cannot read. */
  rewrite(path: string, rewrite: Rewrite): Promise<void>;
}
