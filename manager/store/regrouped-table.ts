import { ShoalError } from '../../shared/errors.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { slotOf, slotsOf, sortedValues } from '../../shared/migrations/objects.ts';
import type { AnyRegrouping, StoredObjects } from '../../shared/migrations/types.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { Dependents } from './dependents.ts';
import { TableSet } from './table-set.ts';
import {
  type AnyObject,
  createAction,
  expectAction,
  removeAction,
  updateAction,
} from './tables.ts';
import { evaluate } from './transaction.ts';
import type { Change, TableName } from './types.ts';

type Group = Readonly<{
  stored: Map<string, AnyObject>;
  /** The objects that readers see. */
  visible: Map<string, AnyObject>;
  /** By `SERVICE/SLOT`. */
  uses: Map<string, unknown>;
}>;

/** The actions of a transaction on the stored objects. */
type Folded = Readonly<{
  actions: StoreAction[];
  /** True if the transaction changes objects for its writer, but the stored shape cannot express any of those changes. */
  isLost: boolean;
}>;

/**
 * Holds the stored objects of a table whose `Regrouping` is pending, and keeps their expanded form in the readers' tables. A
 * commit expands only the groups whose objects or uses it has changed.
 */
export class RegroupedTable {
  readonly table: TableName;
  readonly stored = new TableSet();
  readonly #tables: TableSet;
  #regrouping: AnyRegrouping;
  readonly #groups = new Map<string, Group>();
  /** The names of the groups that each slot uses, by service id and slot. */
  readonly #used = new Map<string, Map<number, readonly string[]>>();
  /** The objects of other tables that each group's expansion has read. */
  readonly #dependents = new Dependents();
  readonly #dirty = new Set<string>();

  /** Takes the stored objects out of `tables`. Call `track` for each service and then `expand` before a reader sees the tables. */
  constructor(tables: TableSet, regrouping: AnyRegrouping) {
    this.table = regrouping.table;
    this.#tables = tables;
    this.#regrouping = regrouping;
    for (const object of [...tables.all(this.table)]) {
      tables.remove(this.table, object);
      this.store(object.id, object);
    }
  }

  /** Replaces the regrouping after the commit of an earlier migration. */
  set regrouping(regrouping: AnyRegrouping) {
    this.#regrouping = regrouping;
  }

  /** Writes a stored object. Readers see the result after the next `expand`. */
  store(id: string, object: AnyObject | undefined): void {
    const previous = this.stored.get(this.table, id);
    this.stored.set(this.table, id, object);
    if (previous !== undefined) this.#touch(this.#regrouping.groupOf(previous)).stored.delete(id);
    if (object !== undefined) this.#touch(this.#regrouping.groupOf(object)).stored.set(id, object);
  }

  /** Updates the uses of a service. Without `changed`, it updates those of all slots. */
  track(serviceId: string, changed?: ReadonlySet<number>): void {
    const service = this.#tables.get('service', serviceId);
    const known = this.#used.get(serviceId) ?? new Map<number, readonly string[]>();
    const isUser = service !== undefined && this.#regrouping.isUser(service);
    const slots = isUser ? slotsOf(this.#tables.tasks.ofService(serviceId), changed) : undefined;
    for (const slot of changed ?? new Set([...known.keys(), ...(slots?.keys() ?? [])])) {
      const tasks = slots?.get(slot);
      const uses = service && tasks && this.#regrouping.usesOf(service, slot, tasks);
      const key = `${serviceId}/${slot}`;
      for (const name of known.get(slot) ?? [])
        if (!uses?.has(name)) this.#touch(name).uses.delete(key);
      for (const [name, use] of uses ?? [])
        if (!sameValue(this.#groups.get(name)?.uses.get(key), use))
          this.#touch(name).uses.set(key, use);
      if (uses?.size) known.set(slot, [...uses.keys()]);
      else known.delete(slot);
    }
    if (known.size === 0) this.#used.delete(serviceId);
    else this.#used.set(serviceId, known);
  }

  /** Updates the uses after changes of other tables, and returns the resulting changes that readers see in this table. */
  follow(changes: readonly Change[]): Change[] {
    const services = new Set<string>();
    const slots = new Map<string, Set<number>>();
    for (const { table, object } of changes) {
      if (table === 'service') services.add(object.id);
      if (table === 'task')
        slots.set(object.serviceId, (slots.get(object.serviceId) ?? new Set()).add(slotOf(object)));
      for (const name of this.#dependents.of(`${table}/${object.id}`)) this.#dirty.add(name);
    }
    for (const id of services) this.track(id);
    for (const [id, changed] of slots) if (!services.has(id)) this.track(id, changed);
    return this.expand(this.#tables);
  }

  /** Expands the groups that have changed, and returns the changes that readers see. Equal objects of `known` are reused. */
  expand(known: TableSet): Change[] {
    const { table } = this;
    /** The changed objects. An id can pass from one group to another, so a removal never replaces an entry. */
    const next = new Map<string, AnyObject | undefined>();
    for (const name of this.#dirty) {
      const { stored, visible, uses } = this.#group(name);
      const sources = new Set<string>();
      const group = { name, objects: sortedValues(stored), uses: sortedValues(uses) };
      for (const id of visible.keys()) if (!next.has(id)) next.set(id, undefined);
      visible.clear();
      for (const expanded of this.#regrouping.expand(group, this.#view(sources))) {
        const previous = known.get(table, expanded.id);
        const object = previous && sameValue(previous, expanded) ? previous : expanded;
        visible.set(object.id, object);
        next.set(object.id, object);
      }
      this.#dependents.set(name, sources);
      if (stored.size + uses.size === 0) this.#groups.delete(name);
    }
    this.#dirty.clear();
    return [...next].flatMap(([id, object]) => {
      const previous = this.#tables.get(table, id);
      if (object === previous) return [];
      this.#tables.set(table, id, object);
      const action = object === undefined ? 'remove' : previous === undefined ? 'create' : 'update';
      return { action, table, object: object ?? previous, previous } as Change;
    });
  }

  /**
   * Converts actions on the objects that readers see into actions on the stored objects. Throws the store's rejection if the
   * actions already conflict. A later conflict is detected by the versions of the stored objects.
   */
  fold(actions: readonly StoreAction[]): Folded {
    const result = evaluate(this.#tables, { id: '', atMs: 0, actions: [...actions] }, 0);
    if (result.kind === 'rejected') throw new ShoalError(result.code, result.message);
    const expected = actions.flatMap(({ action }) =>
      action?.$case === 'expect' ? (this.#tables.get(this.table, action.value.id) ?? []) : [],
    );
    const groupOf = (object: AnyObject) => this.#regrouping.groupOf(object);
    const guards = expected.flatMap((one) => this.#sourcesOf(groupOf(one), one));
    const folded = [...Map.groupBy(result.changes, ({ object }) => groupOf(object))].map(
      ([name, changes]) => this.#foldGroup(name, changes),
    );
    const isChange = ({ action, object, previous }: Change) =>
      action !== 'update' || !sameContent(object, previous);
    return {
      actions: [
        ...guards.map((one) => expectAction(this.table, one)),
        ...folded.flatMap((one) => one.actions),
      ],
      isLost: result.changes.some(isChange) && folded.every(({ isSame }) => isSame),
    };
  }

  #foldGroup(
    name: string,
    changes: readonly Change[],
  ): Readonly<{ actions: StoreAction[]; isSame: boolean }> {
    const { table } = this;
    const { stored, visible, uses } = this.#groups.get(name) ?? newGroup();
    const written = new Map(visible);
    for (const { action, object } of changes) {
      if (action === 'remove') written.delete(object.id);
      else written.set(object.id, object);
    }
    const group = { name, objects: sortedValues(written), uses: sortedValues(uses) };
    const objects = this.#regrouping.fold(group, this.#view(new Set()));
    // An unchanged object that was written gets a new version, so that it still conflicts with concurrent writes.
    const sources = new Set(
      changes.flatMap(({ previous }) => (previous ? this.#sourcesOf(name, previous) : [])),
    );
    const removed = new Map(stored);
    const actions: StoreAction[] = [];
    let isSame = true;
    for (const object of objects) {
      const before = stored.get(object.id);
      removed.delete(object.id);
      isSame &&= sameContent(object, before);
      if (before === undefined) actions.push(createAction(table, object));
      else if (sources.has(before) || !sameContent(object, before))
        actions.push(updateAction(table, { ...object, meta: before.meta }));
    }
    for (const { id, meta } of removed.values())
      actions.push(removeAction(table, id, meta?.version));
    return { actions, isSame: isSame && removed.size === 0 };
  }

  /** Returns the stored objects that an expanded one can have come from. */
  #sourcesOf(name: string, { id, meta }: AnyObject): AnyObject[] {
    const { stored } = this.#groups.get(name) ?? newGroup();
    const own = stored.get(id);
    return own ? [own] : [...stored.values()].filter((one) => one.meta?.version === meta?.version);
  }

  #group(name: string): Group {
    const group = this.#groups.get(name) ?? newGroup();
    this.#groups.set(name, group);
    return group;
  }

  #touch(name: string): Group {
    this.#dirty.add(name);
    return this.#group(name);
  }

  #view(sources: Set<string>): Pick<StoredObjects, 'get'> {
    return {
      get: (table, id) => {
        sources.add(`${table}/${id}`);
        return this.#tables.get(table, id) as never;
      },
    };
  }
}

function newGroup(): Group {
  return { stored: new Map(), visible: new Map(), uses: new Map() };
}

function sameContent(a: AnyObject, b: AnyObject | undefined): boolean {
  return b !== undefined && sameValue({ ...a, meta: b.meta }, b);
}
