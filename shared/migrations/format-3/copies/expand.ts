// Converts the old records of one name, in which lists describe the copies that are not current.
import { CopyState, type Succession, VolumeLocation } from '../../../gen/shoal/v1/objects.ts';
import { boundCopies, type Copies, hostnameOf, type Lookup } from './bindings.ts';

type Former = Readonly<{
  id: string;
  state: CopyState;
  nodeId: string;
  nodeName?: string;
  copyId?: string | undefined;
  succession?: Partial<Succession>;
}>;

export function expandCopies(group: Copies, stored: Lookup): VolumeLocation[] {
  const copies = boundCopies(group, stored);
  const replaced = replacedCopies(copies);
  const onNode = new Map(copies.map((one) => [one.nodeId, one]));
  const records = new Map<string, VolumeLocation>();
  for (const copy of copies) if (!replaced.has(copy)) records.set(copy.id, withoutLists(copy));
  for (const copy of copies) {
    let current = copy;
    for (let next = replaced.get(copy); next; next = replaced.get(next)) current = next;
    for (const former of formerCopiesIn(copy)) {
      const { id, state, nodeId, succession } = former;
      const own = onNode.get(nodeId);
      // A node has one volume with the name, and data that is left must never be marked as outdated.
      const isInUse = id.startsWith('former:') && own !== undefined && !replaced.has(own);
      if (isInUse || (records.has(id) && records.get(id)?.state !== CopyState.OUTDATED)) continue;
      const record = VolumeLocation.fromPartial({
        ...{ id, state, nodeId, volume: copy.volume },
        // The time at which the copy has stopped being current is unknown.
        meta: { ...copy.meta, createdAtMs: 0 },
        nodeName: former.nodeName ?? hostnameOf(stored, nodeId),
        copyId: former.copyId ?? '',
        succession: { ...succession, currentId: current.id },
      });
      records.set(id, record);
    }
  }
  const others = group.objects.filter(({ volume }) => volume === '');
  return [...records.values(), ...others.map(withWriters)];
}

/**
 * Returns the copies that replicas have left and that no slot uses, each with the copy that lists it. Such a copy had both
 * a record and an entry in that list.
 */
function replacedCopies(copies: readonly VolumeLocation[]): Map<VolumeLocation, VolumeLocation> {
  const unused = copies.filter(
    ({ bindings, move }) => !move && bindings.every(({ slot }) => slot === 0),
  );
  const onNode = new Map(unused.map((one) => [one.nodeId, one]));
  const replaced = new Map<VolumeLocation, VolumeLocation>();
  const leadsTo = (from: VolumeLocation | undefined, to: VolumeLocation): boolean =>
    from !== undefined && (from === to || leadsTo(replaced.get(from), to));
  for (const copy of copies) {
    for (const { nodeId } of leftCopiesIn(copy)) {
      const left = onNode.get(nodeId);
      if (left && !replaced.has(left) && !leadsTo(copy, left)) replaced.set(left, copy);
    }
  }
  return replaced;
}

function formerCopiesIn(copy: VolumeLocation): Former[] {
  const { volume, oldCleanups, oldAbandoned } = copy;
  const cleanups = oldCleanups.flatMap(({ kind, nodeId, copyId, movedTo }): Former[] => {
    if (kind === 'discard')
      return [{ id: `staged:${volume}:${copyId}`, state: CopyState.STAGED, nodeId, copyId }];
    if (kind !== 'retire') return [];
    const id = `former:${volume}:${nodeId}`;
    return [{ id, state: CopyState.OUTDATED, nodeId, copyId, succession: { movedTo } }];
  });
  const abandoned = oldAbandoned.map(({ nodeId, untilMs }): Former => {
    const id = `abandoned:${volume}:${nodeId}:${untilMs}`;
    return { id, state: CopyState.ABANDONED, nodeId, succession: { untilMs } };
  });
  return [...cleanups, ...leftCopiesIn(copy), ...abandoned];
}

/** Returns the left and the unchecked copies, oldest first. */
function leftCopiesIn({ volume, oldLeft, oldCleanups }: VolumeLocation): Former[] {
  const checks = oldCleanups.filter(({ kind }) => kind === 'check');
  const nodeIds = new Set([...oldLeft.toReversed(), ...checks].map(({ nodeId }) => nodeId));
  return [...nodeIds].map((nodeId, at) => {
    const check = checks.find((one) => one.nodeId === nodeId);
    return {
      ...oldLeft.find((one) => one.nodeId === nodeId),
      id: `former:${volume}:${nodeId}`,
      state: check ? CopyState.UNCHECKED : CopyState.LEFT,
      nodeId,
      copyId: check?.copyId,
      succession: { sequence: at + 1 },
    };
  });
}

function withoutLists(copy: VolumeLocation): VolumeLocation {
  const users = { oldServices: [], oldReplicaServices: [], oldRecalled: [] };
  return { ...copy, ...users, oldLeft: [], oldCleanups: [], oldAbandoned: [] };
}

function withWriters(record: VolumeLocation): VolumeLocation {
  const { identity } = record;
  if (identity === undefined) return record;
  const writerIds = [...new Set(identity.oldHolders.map(({ serviceId }) => serviceId))];
  return { ...record, identity: { ...identity, writerIds, oldHolders: [] } };
}
