import { Store } from '../../../manager/store/store.ts';
import { type AnyObject, TABLE_NAMES } from '../../../manager/store/tables.ts';
import { StoreSnapshotChunk } from '../../../shared/gen/shoal/v1/store.ts';
import { migrateObjects } from '../../../shared/migrations/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { TEST_MIGRATIONS } from '../../support/test-migration.ts';
import type { World } from '../cluster/world.ts';

type Host = Readonly<{
  host: string;
  isUpgraded: boolean;
  hasJoined: boolean;
  kept: Readonly<{ index: number; chunks: readonly Uint8Array[] }> | undefined;
}>;
type Objects = Record<string, AnyObject>;

/** Checks every state that any replica reaches. */
export class Oracle {
  /** The index of the first migration entry. */
  migratedAt: number | undefined;
  readonly #world: World;
  /** The snapshot of the first replica that reached each index. */
  readonly #snapshots = new Map<number, Buffer>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Returns the check to run after each entry and each restore of a store. */
  follow({ host, isUpgraded }: Host, store: Store): () => void {
    const fail = (rule: string) => this.#world.fail(rule, host, `at index ${store.index}`);
    const watched: Objects = {};
    store.onCommit(({ changes }) => {
      for (const { action, table, object, previous } of changes) {
        const key = `${table}/${object.id}`;
        if (!sameValue(watched[key], previous)) fail('watchers see every change');
        if (action === 'remove') delete watched[key];
        else watched[key] = object;
      }
    });
    return () => {
      const snapshot = Buffer.concat([...store.snapshot()]);
      const first = this.#snapshots.get(store.index) ?? snapshot;
      this.#snapshots.set(store.index, first);
      if (!first.equals(snapshot)) fail('replicas are equal');
      const visible = objectsOf(store);
      if (!sameValue(watched, visible)) fail('watchers see every change');
      if (isUpgraded && !sameValue(visible, converted(snapshot)))
        fail('readers see only the current shapes');
    };
  }

  /** Called before a replica applies a migration entry. */
  migrating(index: number, hosts: readonly Host[]): void {
    if (this.migratedAt !== undefined) return;
    this.migratedAt = index;
    this.#world.note(`the migration is committed at index ${index}`);
    const old = hosts.find(({ hasJoined, isUpgraded }) => hasJoined && !isUpgraded);
    if (old)
      this.#world.fail('no migration while an old manager remains', old.host, `at index ${index}`);
    this.checkKept(hosts);
  }

  /** Checks that a snapshot exists, and that the previous release restores each one to a state before the migration. */
  checkKept(hosts: readonly Host[]): void {
    const rule = 'the earlier state is kept';
    if (!hosts.some(({ kept }) => kept)) this.#world.fail(rule, 'cluster', 'no manager has it');
    for (const { host, kept } of hosts) {
      if (kept === undefined) continue;
      const store = new Store({ migrations: [] });
      store.restore(kept.index, kept.chunks);
      const isEqual = this.#snapshots.get(kept.index)?.equals(Buffer.concat([...store.snapshot()]));
      if (!isEqual || kept.index >= (this.migratedAt ?? 0))
        this.#world.fail(rule, host, `its snapshot of index ${kept.index} is another state`);
    }
  }
}

function objectsOf(store: Store): Objects {
  const objects: Objects = {};
  for (const table of TABLE_NAMES)
    for (const object of store.all(table)) objects[`${table}/${object.id}`] = object;
  return objects;
}

/** Converts a whole snapshot at once. The objects of a migrated store must not change if they are converted again. */
function converted(snapshot: Buffer): Objects {
  const { objects, format } = StoreSnapshotChunk.decode(snapshot);
  const migrations = TEST_MIGRATIONS.map(
    ({ store: { conversions, regrouping }, ...migration }) => ({
      ...migration,
      store: { conversions, ...(format === undefined && regrouping && { regrouping }) },
    }),
  );
  const migrated = migrateObjects(migrations, objects);
  return Object.fromEntries(
    migrated.flatMap(({ kind }) => (kind ? [[`${kind.$case}/${kind.value.id}`, kind.value]] : [])),
  );
}
