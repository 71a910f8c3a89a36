// Carries out the deletions that `stack rm --volumes` and the expiry of a stack have recorded.
import { messageOf } from '../../../shared/errors.ts';
import type { PendingDeletion, VolumeDeletion } from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import {
  collectReports,
  type HostVolume,
  type NodeGet,
} from '../../../shared/volumes/node-report.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import {
  dataNameOf,
  deletionOf,
  isForeignCopy,
  storeDeletion,
  unfinishedDeletions,
} from '../../model/volumes/locations/deletions.ts';
import type { ReadView } from '../../store/types.ts';
import type { MoverDeps } from './move.ts';
import type { Outcome } from './transfer.ts';

export type DeletionDeps = Pick<MoverDeps, 'store' | 'writer' | 'clock' | 'copier'> &
  Readonly<{ getFromNode: NodeGet }>;

const MAX_PROBLEM = 400;

/** Returns the nodes that have not confirmed a deletion. */
export function nodesWithDeletions(view: ReadView): Set<string> {
  return new Set(
    unfinishedDeletions(view).flatMap(({ pending }) => pending.map(({ nodeId }) => nodeId)),
  );
}

/**
 * Deletes the copies of one node. A node that is down keeps its entries until it returns, and those of a node that has left the
 * cluster are dropped. An entry ends only after the node has listed its volumes without any of the deleted copies.
 */
export async function deleteCopies(
  deps: DeletionDeps,
  nodeId: string,
  signal: AbortSignal,
): Promise<Outcome> {
  const { store, writer, clock, copier } = deps;
  const node = store.get('node', nodeId);
  const work = unfinishedDeletions(store).flatMap(({ volume, pending }) =>
    pending.filter((one) => one.nodeId === nodeId).map((entry) => ({ volume, entry })),
  );
  if (work.length === 0 || (node !== undefined && isDown(node))) return 'done';
  const get = deps.getFromNode;
  const [response] = await collectReports({ get, clock }, node ? [node] : [], 'names', signal);
  const listedAtMs = clock.now();
  const update = async (volume: string, entry: PendingDeletion, problem: string | undefined) => {
    const now = deletionOf(store, volume);
    if (now !== undefined && problem !== entry.problem)
      await writer.write(storeDeletion(store, withResult(now, entry, problem)), signal);
  };
  let outcome: Outcome = 'done';
  for (const { volume, entry } of work) {
    try {
      if (response !== undefined) {
        const { report, problem } = response;
        if (report === undefined) throw new Error(problem);
        const copies = report.own.filter(
          (copy) =>
            dataNameOf(store, copy) === volume && isDeleted(volume, entry, copy, listedAtMs),
        );
        for (const { name, instance } of copies)
          await copier.delete(nodeId, name, instance?.createdAtMs ?? 0, signal);
        if (copies.length > 0) {
          if (outcome === 'done') outcome = 'again';
          continue;
        }
        for (const copyId of entry.copyIds)
          await copier.discard({ nodeId, volume, copyId }, signal);
      }
    } catch (error) {
      signal.throwIfAborted();
      outcome = 'later';
      await update(volume, entry, messageOf(error).slice(0, MAX_PROBLEM));
      continue;
    }
    await update(volume, entry, undefined);
  }
  return outcome;
}

/** A copy that the managers did not know is deleted only if it is older than the request. */
function isDeleted(
  volume: string,
  { stack, requestedAtMs, copyIds, creationTimesMs }: PendingDeletion,
  { labels, instance, isExternal }: HostVolume,
  listedAtMs: number,
): boolean {
  if (instance === undefined || isExternal) return false;
  if (creationTimesMs.includes(instance.createdAtMs)) return true;
  if (isForeignCopy(volume, labels[STACK_LABEL], stack)) return false;
  return copyIds.includes(instance.copyId) || listedAtMs - instance.ageMs < requestedAtMs;
}

/** Returns a deletion with the problem of an entry, or without the entry if it has no problem. */
function withResult(
  deletion: VolumeDeletion,
  { nodeId, requestedAtMs }: PendingDeletion,
  problem: string | undefined,
): VolumeDeletion {
  const pending = deletion.pending.flatMap((one) => {
    if (one.nodeId !== nodeId || one.requestedAtMs !== requestedAtMs) return one;
    return problem === undefined ? [] : { ...one, problem };
  });
  return { ...deletion, pending };
}
