// Writes the records of copies.
import {
  CopyStart,
  CopyState,
  type SlotBinding,
  Succession,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { isBoundTo, isCurrentCopy } from '../../../../shared/model/volume/copy-records.ts';
import {
  isAnonymousVolumeName,
  isBindVolumeName,
} from '../../../../shared/model/volume/derived-volumes.ts';
import { isOnFileServer } from '../../../../shared/model/volume/file-servers.ts';
import { createAction, removeAction, updateAction } from '../../../store/tables.ts';
import { isDown } from '../../nodes/node-state.ts';
import { hostnameOf } from '../claims.ts';
import { inheritsSlot } from './bindings.ts';
import { byId, isUnused, isUnwritten, type LocationView } from './copies.ts';
import { type CopyEvent, stateAfter } from './transitions.ts';

/** The maximum number of abandoned copies whose last backup is kept, for each current copy. */
const MAX_ABANDONED = 32;

/** A copy on a node, and how the node treats the volume that it has. */
export type Place = Readonly<{ nodeId: string; copyId: string; start: CopyStart }>;

/** The events that end the use of a current copy. */
type Ending = Extract<CopyEvent, 'leave' | 'move' | 'abandon' | 'holds-nothing'>;

/**
 * Returns the actions that store records. An unchanged record is written too, so that the transaction fails if the record
 * has changed since it was read.
 */
export function locationActions(locations: readonly VolumeLocation[]): StoreAction[] {
  return locations.map((one) =>
    one.meta === undefined ? createAction('location', one) : updateAction('location', one),
  );
}

/** The records of copies, with the changes of one transaction. Each method works on the latest version of the record that it gets. */
export class CopyDraft {
  readonly #view: LocationView;
  readonly #nowMs: number;
  /** A removed record is undefined. */
  readonly #changed = new Map<string, VolumeLocation | undefined>();
  /** The copies of each name that was read or changed, sorted by id. */
  readonly #byName = new Map<string, readonly VolumeLocation[]>();

  /** `nowMs` is the time at which copies are abandoned. */
  constructor(view: LocationView, nowMs = 0) {
    this.#view = view;
    this.#nowMs = nowMs;
  }

  get actions(): StoreAction[] {
    return [...this.#changed].flatMap(([id, copy]) => {
      const stored = this.#view.get('location', id);
      if (copy === undefined)
        return stored ? removeAction('location', id, stored.meta?.version) : [];
      return locationActions([{ ...copy, meta: copy.meta ?? stored?.meta }]);
    });
  }

  /** The current copies that the transaction writes. */
  get written(): VolumeLocation[] {
    return [...this.#changed.values()].flatMap((one) => (one && isCurrentCopy(one) ? one : []));
  }

  get(id: string): VolumeLocation | undefined {
    return this.#changed.has(id) ? this.#changed.get(id) : this.#view.get('location', id);
  }

  /** Returns the copies with a name in any state, sorted by id. */
  all(volume: string): readonly VolumeLocation[] {
    const all =
      this.#byName.get(volume) ?? this.#view.byKey('location', 'name', volume).toSorted(byId);
    this.#byName.set(volume, all);
    return all;
  }

  current(volume: string): VolumeLocation[] {
    return this.all(volume).filter(isCurrentCopy);
  }

  /** Returns the current copy of a node. */
  on(volume: string, nodeId: string): VolumeLocation | undefined {
    return this.all(volume).find((one) => one.nodeId === nodeId && isCurrentCopy(one));
  }

  /** Returns the copies that a current copy has replaced. */
  formerOf({ id, volume }: VolumeLocation): VolumeLocation[] {
    return this.all(volume).filter(({ succession }) => succession?.currentId === id);
  }

  /** Writes a record. Without `change`, the write only makes the transaction conflict with other writes of the record. */
  update(copy: VolumeLocation, change: Partial<VolumeLocation> = {}): VolumeLocation {
    const next = { ...(this.get(copy.id) ?? copy), ...change };
    this.#set(next.id, next);
    return next;
  }

  /** Adds a current copy on a node that has none. */
  create(volume: string, { nodeId, copyId, start }: Place): VolumeLocation {
    // Concurrent first uses choose the same id, so only one of their writes succeeds.
    const base = this.all(volume).length === 0 ? volume : `${volume}//${nodeId}`;
    let id = base;
    for (let count = 2; this.#changed.has(id) || this.get(id); count++) id = `${base}/${count}`;
    const nodeName = nodeId && hostnameOf(this.#view, nodeId);
    this.#returnTo(volume, nodeId);
    return this.update(VolumeLocation.fromPartial({ id, volume, nodeId, nodeName, copyId, start }));
  }

  /**
   * Binds a slot to a copy, and ends its binding to any other copy. The services that were removed lose their bindings, except
   * for those that another slot has yet to inherit.
   */
  bind(copy: VolumeLocation, { service, slot }: SlotBinding): VolumeLocation {
    for (const other of slot === 0 ? [] : this.current(copy.volume)) {
      if (other.id === copy.id || !isBoundTo(other, service)) continue;
      const bindings = other.bindings.filter(
        (one) => one.slot !== slot || (one.service !== service && this.#isKept(one.service, other)),
      );
      if (bindings.length === other.bindings.length) continue;
      const isLast = bindings.every((one) => one.service !== service);
      this.update(other, { bindings: isLast ? [...bindings, { service, slot: 0 }] : bindings });
    }
    const latest = this.update(copy);
    if (isBoundTo(latest, service, slot || undefined)) return latest;
    const heir = this.#view.byName('service', service);
    const isAwaited = (other: number) =>
      other !== slot &&
      heir !== undefined &&
      inheritsSlot(heir, other) &&
      !this.current(copy.volume).some((one) => isBoundTo(one, service, other));
    const kept = latest.bindings.filter((one) =>
      one.service === service
        ? one.slot !== 0
        : this.#isKept(one.service, latest) || isAwaited(one.slot),
    );
    return this.update(copy, { bindings: [...kept, { service, slot }] });
  }

  /** Removes all bindings of services from a copy. */
  unbind(copy: VolumeLocation, services: readonly string[]): VolumeLocation {
    const { bindings } = this.update(copy);
    return this.update(copy, {
      bindings: bindings.filter((one) => !services.includes(one.service)),
    });
  }

  /** Ends the move of a copy, which stays on its node. The destination then has a staged copy to discard. */
  endMove(copy: VolumeLocation, keptNodeId = copy.nodeId): VolumeLocation {
    const { move, volume, nodeId: source, id: currentId } = this.update(copy);
    const { toNodeId: nodeId = '', id: copyId = '' } = move ?? {};
    if (![keptNodeId, source, ''].includes(nodeId)) {
      this.update(
        VolumeLocation.fromPartial({
          id: `staged:${volume}:${copyId}`,
          state: CopyState.STAGED,
          ...{ volume, nodeId, copyId, nodeName: hostnameOf(this.#view, nodeId) },
          succession: { currentId },
        }),
      );
    }
    return this.update(copy, { move: undefined });
  }

  /** Makes a record name another copy, with the same bindings and series of backups. `ending` is what happens to the previous copy. */
  relocate(copy: VolumeLocation, to: Place, ending: Ending): VolumeLocation {
    const isMoved = ending === 'move';
    const previous = this.endMove(copy, isMoved ? to.nodeId : undefined);
    const nodeName = to.nodeId && hostnameOf(this.#view, to.nodeId);
    const arrival = isMoved ? { isArriving: true, moveError: '' } : { isArriving: false };
    const next = this.update(copy, { ...to, nodeName, ...arrival });
    const left = this.get(`former:${copy.volume}:${to.nodeId}`);
    const sinceMs = left && left.state !== CopyState.OUTDATED ? left.meta?.createdAtMs : 0;
    this.#returnTo(copy.volume, to.nodeId);
    if (previous.nodeId !== to.nodeId || ending === 'abandon')
      this.#end(previous, ending, next, sinceMs);
    return next;
  }

  /** Gives the slots of a current copy to another one. */
  merge(copy: VolumeLocation, into: VolumeLocation, ending: Ending): void {
    const previous = this.endMove(copy);
    for (const one of previous.bindings) if (one.slot > 0) this.bind(into, one);
    for (const former of this.formerOf(previous)) {
      const succession = Succession.fromPartial({ ...former.succession, currentId: into.id });
      this.update(former, { succession });
    }
    this.#set(copy.id, undefined);
    this.#end(previous, ending, this.update(into));
  }

  /** Changes the state of a copy that is not current. */
  apply(former: VolumeLocation, event: CopyEvent): void {
    const { state, succession, volume, nodeId } = former;
    const next = stateAfter(state, event);
    if (next === state) return;
    this.#set(former.id, undefined);
    // The record of the current copy takes the place of one that returns.
    if (next === 'removed' || next === CopyState.CURRENT) return;
    if (next !== CopyState.ABANDONED) {
      this.#set(former.id, { ...former, state: next });
      return;
    }
    const { currentId = '', sinceMs = 0 } = succession ?? {};
    const untilMs = this.#nowMs;
    const id = `abandoned:${volume}:${nodeId}:${untilMs}`;
    const { nodeName } = former;
    const fields = { id, volume, nodeId, nodeName, succession: { currentId, untilMs, sinceMs } };
    this.#set(id, VolumeLocation.fromPartial({ ...fields, state: next }));
    const abandoned = this.all(volume)
      .filter((one) => one.state === next && one.succession?.currentId === currentId)
      .sort((a, b) => (b.succession?.untilMs ?? 0) - (a.succession?.untilMs ?? 0));
    for (const old of abandoned.slice(MAX_ABANDONED)) this.#set(old.id, undefined);
  }

  /** Removes the record of a copy, with those of the copies that it has replaced. No data is deleted. */
  forget(copy: VolumeLocation): void {
    for (const { id } of [copy, ...this.formerOf(copy)]) this.#set(id, undefined);
  }

  /** Writes the record of a copy that `next` has replaced. `sinceMs` is when tasks had left the copy to which they return. */
  #end(previous: VolumeLocation, ending: Ending, next: VolumeLocation, sinceMs = 0): void {
    const { volume, nodeId, nodeName, copyId } = previous;
    // A path has a record if its node has reported the file server only after the first start, as for a symbolic link.
    if (nodeId === '' || isOnFileServer(this.#view.get('node', nodeId), volume)) return;
    const sequences = this.formerOf(next).map(({ succession }) => succession?.sequence ?? 0);
    const succession = {
      currentId: next.id,
      ...(ending === 'leave' && { sequence: Math.max(0, ...sequences) + 1 }),
      ...(ending === 'abandon' && { sinceMs }),
      ...(ending === 'move' && { movedTo: next.nodeName }),
    };
    const id = `former:${volume}:${nodeId}`;
    // The start shows that no task is known to have used the copy. For a bind or an image's volume, it also implies no data.
    const isDerived = isBindVolumeName(volume) || isAnonymousVolumeName(volume);
    const keepsStart = isDerived
      ? isUnused(this.#view, previous)
      : previous.start === CopyStart.REUSE;
    const start = keepsStart ? previous.start : CopyStart.KEEP;
    const fields = { id, volume, nodeId, nodeName, copyId, succession, start };
    this.apply(VolumeLocation.fromPartial(fields), ending);
    const former = this.get(id);
    const isLost = isDown(this.#view.get('node', nodeId)) && !isUnwritten(this.#view, previous);
    if (former !== undefined && isLost) this.apply(former, 'holds-data');
  }

  /** Stores a record in the draft, or removes it. */
  #set(id: string, copy: VolumeLocation | undefined): void {
    const volume = (copy ?? this.get(id))?.volume;
    if (volume !== undefined) {
      const others = this.all(volume).filter((one) => one.id !== id);
      this.#byName.set(volume, copy ? [...others, copy].sort(byId) : others);
    }
    this.#changed.set(id, copy);
  }

  #returnTo(volume: string, nodeId: string): void {
    const former = this.get(`former:${volume}:${nodeId}`);
    if (former !== undefined) this.apply(former, 'return');
  }

  /** A release binds a service before it creates the service, so a binding of this transaction always stays. */
  #isKept(service: string, { id }: VolumeLocation): boolean {
    const stored = this.#view.get('location', id);
    return !stored || !isBoundTo(stored, service) || !!this.#view.byName('service', service);
  }
}
