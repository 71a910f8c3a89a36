// Makes a node match the record of a copy that is not current.
import { ShoalError } from '../../../shared/errors.ts';
import {
  CopyStart,
  CopyState,
  type Node,
  type VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isHostPath } from '../../../shared/model/volume/bind-paths.ts';
import { isWithoutData } from '../../../shared/volumes/holds-nothing.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { replicaUsers } from '../../model/volumes/locations/bindings.ts';
import { currentCopies, isUnwritten } from '../../model/volumes/locations/copies.ts';
import { CopyDraft } from '../../model/volumes/locations/records.ts';
import type { CopyEvent } from '../../model/volumes/locations/transitions.ts';
import { askContents, type ContentsDeps } from '../../safety/ask-contents.ts';
import type { MoverDeps } from './move.ts';
import type { Outcome } from './transfer.ts';

const CONTENTS_TIMEOUT_MS = 30_000;

/** Performs the call that a copy's state requires, and stores the next state. The node of a call must be up. */
export async function reconcileCopy(
  deps: MoverDeps & ContentsDeps,
  id: string,
  signal: AbortSignal,
): Promise<Outcome> {
  const { store, writer } = deps;
  const copy = store.get('location', id);
  const event = copy && (await eventOf(deps, copy, signal));
  if (event === 'in-use') return 'later';
  // A change of the record has requested another step.
  if (
    copy === undefined ||
    event === undefined ||
    store.get('location', id)?.meta?.version !== copy.meta?.version
  )
    return 'done';
  const draft = new CopyDraft(store);
  draft.apply(copy, event);
  if (draft.actions.length > 0) await writer.write(draft.actions, signal);
  return 'done';
}

async function eventOf(
  deps: MoverDeps & ContentsDeps,
  copy: VolumeLocation,
  signal: AbortSignal,
): Promise<CopyEvent | 'in-use' | undefined> {
  const { store } = deps;
  const node = store.get('node', copy.nodeId);
  switch (copy.state) {
    case CopyState.UNCHECKED:
      // A copy stays unchecked on a lost node only if it was unwritten.
      if (node === undefined) return 'holds-nothing';
      if (isDown(node)) return isUnwritten(store, copy) ? undefined : 'holds-data';
      return await check(deps, node, copy, signal);
    case CopyState.LEFT:
      return node === undefined || isDown(node) ? undefined : await check(deps, node, copy, signal);
    case CopyState.OUTDATED:
    case CopyState.STAGED:
      if (node !== undefined && isDown(node)) return undefined;
      if (node !== undefined) await markOutdated(deps, copy, signal);
      return 'cleaned';
    default:
      return undefined;
  }
}

/** Asks a node whether the copy that tasks have left there has data. An unwritten copy is marked as outdated. */
async function check(
  deps: MoverDeps & ContentsDeps,
  node: Node,
  copy: VolumeLocation,
  signal: AbortSignal,
): Promise<CopyEvent | 'in-use' | undefined> {
  const { store, copier } = deps;
  const { volume, nodeId, state, start, succession } = copy;
  if (isHostPath(volume)) return await checkHostPath(deps, node, volume, signal);
  const facts = await copier.inspect(nodeId, volume, signal);
  // The backups of a copy that had data remain of interest if the node has lost it.
  const hadData = state === CopyState.LEFT && start === CopyStart.KEEP;
  if (!facts.isPresent) return hadData ? undefined : 'holds-nothing';
  if (!facts.isUnwritten && !facts.isEmpty) return 'holds-data';
  // A task can still write, also while it stops.
  if (facts.runningContainers.some(({ taskId }) => taskId !== '')) return 'in-use';
  const current = store.get('location', succession?.currentId ?? '');
  // Replicas can use an unwritten copy again.
  const isReplaced = current !== undefined && replicaUsers(store, current).length === 0;
  if (isReplaced && facts.runningContainers.length === 0)
    await retire(deps, copy, facts.copyId, signal);
  return 'holds-nothing';
}

/** A node lists each host path that its tasks have mounted, until that is empty and unused. */
async function checkHostPath(
  deps: ContentsDeps,
  node: Node,
  path: string,
  signal: AbortSignal,
): Promise<CopyEvent | 'in-use'> {
  const query = { timeoutMs: CONTENTS_TIMEOUT_MS };
  const { storage, problem } = await askContents(deps, node, query, signal);
  const held = storage.find(({ name }) => name === path);
  if (held !== undefined && !isWithoutData(held)) return 'holds-data';
  if (problem !== '') throw new ShoalError('unavailable', problem);
  return held?.isOpen ? 'in-use' : 'holds-nothing';
}

async function markOutdated(
  deps: MoverDeps,
  copy: VolumeLocation,
  signal: AbortSignal,
): Promise<void> {
  const { volume, nodeId, copyId, state } = copy;
  if (isHostPath(volume)) return;
  if (state === CopyState.STAGED) await deps.copier.discard({ nodeId, volume, copyId }, signal);
  const facts = await deps.copier.inspect(nodeId, volume, signal);
  // The copy of an abandoned move is outdated too, if it was already put in place.
  if (facts.isPresent && (state === CopyState.OUTDATED || facts.copyId === copyId))
    await retire(deps, copy, facts.copyId, signal);
}

/** Marks the volume with `copyId` as outdated, unless an operator has chosen this node's volume in the meantime. */
async function retire(
  { store, copier }: MoverDeps,
  { id, volume, nodeId, succession }: VolumeLocation,
  copyId: string,
  signal: AbortSignal,
): Promise<void> {
  if (
    !store.get('location', id) ||
    currentCopies(store, volume).some((one) => one.nodeId === nodeId)
  )
    return;
  const movedTo =
    succession?.movedTo || store.get('location', succession?.currentId ?? '')?.nodeName;
  await copier.retire({ nodeId, volume, copyId, movedTo: movedTo ?? '' }, signal);
}
