// Infers the copy of each slot from the lists of services in the old records, and from the slot's tasks.
import {
  CopyStart,
  NodeAvailability,
  type SlotBinding,
  VolumeLocation,
} from '../../../gen/shoal/v1/objects.ts';
import type { Group, StoredObjects } from '../../types.ts';
import { isHostPath } from './mounted-data.ts';
import type { SlotUse } from './slot-uses.ts';

export type Copies = Group<'location', SlotUse>;
export type Lookup = Pick<StoredObjects, 'get'>;

/** Returns the old records of a group's copies with their bindings, and new records for the copies that had none. */
export function boundCopies(group: Copies, stored: Lookup): VolumeLocation[] {
  const binder = new Binder(group, stored);
  const usesOf = Map.groupBy(group.uses, ({ service }) => service);
  const listed = group.objects.flatMap(servicesIn);
  for (const service of new Set([...listed, ...usesOf.keys()]))
    binder.bindService(service, usesOf.get(service) ?? []);
  return binder.copies;
}

export function hostnameOf(stored: Lookup, nodeId: string): string {
  return stored.get('node', nodeId)?.description?.hostname || nodeId;
}

function servicesIn({ oldServices, oldReplicaServices }: VolumeLocation): string[] {
  return [...oldServices, ...oldReplicaServices];
}

class Binder {
  readonly #group: Copies;
  readonly #stored: Lookup;
  readonly #records: readonly VolumeLocation[];
  readonly #bindings = new Map<VolumeLocation, SlotBinding[]>();
  readonly #onNode = new Map<string, VolumeLocation>();
  /** The nodes whose copies the records list as left or outdated. */
  readonly #formerNodeIds: ReadonlySet<string>;

  constructor(group: Copies, stored: Lookup) {
    this.#group = group;
    this.#stored = stored;
    this.#records = group.objects.filter(({ volume }) => volume !== '');
    for (const record of this.#records) this.#add(record);
    this.#formerNodeIds = new Set(
      this.#records.flatMap((one) =>
        [...one.oldLeft, ...one.oldCleanups].map(({ nodeId }) => nodeId),
      ),
    );
  }

  get copies(): VolumeLocation[] {
    return Array.from(this.#bindings, ([record, bindings]) => ({ ...record, bindings }));
  }

  bindService(service: string, uses: readonly SlotUse[]): void {
    const listed = this.#records.filter((one) => servicesIn(one).includes(service));
    const first = listed.find(({ oldServices }) => oldServices.includes(service));
    const bySlot = new Map<number, VolumeLocation>();
    for (const record of listed)
      for (const { serviceId, slot } of record.oldRecalled)
        if (serviceId === uses[0]?.serviceId && !bySlot.has(slot)) bySlot.set(slot, record);
    const onNode = new Map(listed.map((one) => [one.nodeId, one]));
    for (const use of uses) {
      if (bySlot.has(use.slot) || use.nodeId === '') continue;
      const record = onNode.get(use.nodeId) ?? this.#elsewhere(use, listed, first);
      if (record !== undefined) bySlot.set(use.slot, record);
    }
    // A service returns to its first copy, also after a scale-down to zero. A number in the name can be that of any slot.
    const isOfAnySlot = uses.length === 0 && listed.length === 1 && /\d/.test(this.#group.name);
    const lowest = Math.min(...uses.map(({ slot }) => slot), uses.length > 0 ? Infinity : 1);
    if (first && !isOfAnySlot && !bySlot.has(lowest) && ![...bySlot.values()].includes(first))
      bySlot.set(lowest, first);
    for (const [slot, record] of [...bySlot].sort(([a], [b]) => a - b))
      this.#bindings.get(record)?.push({ service, slot });
    const used = new Set(bySlot.values());
    for (const record of new Set([...listed, ...this.#held(service, uses[0], listed)]))
      if (!used.has(record)) this.#bindings.get(record)?.push({ service, slot: 0 });
  }

  /** Returns the copy of a slot whose service is not listed on the slot's node. */
  #elsewhere(
    use: SlotUse,
    listed: readonly VolumeLocation[],
    first: VolumeLocation | undefined,
  ): VolumeLocation | undefined {
    const { kind, nodeId, isActive } = use;
    if (kind === 'unrecorded' && (isActive || first === undefined))
      // An active task can have written to a copy that is marked as outdated.
      return this.#copyOn(nodeId, use, isActive ? CopyStart.ADOPT : CopyStart.KEEP);
    // The slot's copy has moved, or another one has taken its place.
    const hasLeftNode = ({ oldCleanups }: VolumeLocation) =>
      oldCleanups.some((one) => one.kind === 'retire' && one.nodeId === nodeId);
    if (kind === 'one') return first;
    return listed.find(hasLeftNode) ?? listed.find(({ isArriving }) => isArriving);
  }

  /** Returns the copies of replicas that have only the identity's list of nodes, because an earlier release has run them. */
  #held(
    service: string,
    use: SlotUse | undefined,
    listed: readonly VolumeLocation[],
  ): VolumeLocation[] {
    if (use === undefined || listed.some((one) => one.oldReplicaServices.includes(service)))
      return [];
    const nodeIds = this.#group.objects
      .flatMap(({ identity }) => identity?.oldHolders ?? [])
      .flatMap(({ serviceId, nodeId }) => (serviceId === use.serviceId ? nodeId : []));
    // The first node is that of the recorded copy, or one that the copy has just left.
    return nodeIds
      .slice(listed.length > 0 ? 1 : 0)
      .filter((nodeId) => !isHostPath(this.#group.name) && this.#stored.get('node', nodeId))
      .flatMap(
        (nodeId) =>
          this.#copyOn(nodeId, { ...use, isActive: false, copyId: undefined }, CopyStart.ADOPT) ??
          [],
      );
  }

  /** Returns the record of a node's copy, and adds it if there is none. A left or outdated copy does not become current. */
  #copyOn(nodeId: string, use: SlotUse, start: CopyStart): VolumeLocation | undefined {
    const known = this.#onNode.get(nodeId);
    if (known !== undefined || this.#formerNodeIds.has(nodeId)) return known;
    const { name: volume, objects } = this.#group;
    const node = this.#stored.get('node', nodeId);
    // A node reports a path on a file server as disposable.
    const held = node?.description?.contents?.storage.find(({ name }) => name === volume);
    if (isHostPath(volume) && held?.content === 'disposable') return undefined;
    let id = `${volume}//${nodeId}`;
    for (let count = 2; objects.some((one) => one.id === id); count++)
      id = `${volume}//${nodeId}/${count}`;
    const isDrained = node?.spec?.availability === NodeAvailability.DRAIN;
    const isIdle = start === CopyStart.ADOPT && !use.isActive;
    return this.#add(
      VolumeLocation.fromPartial({
        id,
        meta: { version: 1, createdAtMs: use.createdAtMs, updatedAtMs: use.createdAtMs },
        volume,
        nodeId,
        nodeName: hostnameOf(this.#stored, nodeId),
        copyId: use.copyId ?? nodeId,
        start: isHostPath(volume) ? this.#startOfPath(nodeId) : start,
        ...(isDrained && isIdle && { predatesDrain: true }),
      }),
    );
  }

  #startOfPath(nodeId: string): CopyStart {
    const hasData = this.#group.uses.some((use) => use.nodeId === nodeId && use.hasData);
    return hasData ? CopyStart.KEEP : CopyStart.REUSE;
  }

  #add(record: VolumeLocation): VolumeLocation {
    this.#bindings.set(record, []);
    this.#onNode.set(record.nodeId, record);
    return record;
  }
}
