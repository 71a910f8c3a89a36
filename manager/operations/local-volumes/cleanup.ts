import type { CopyCleanup, VolumeLocation } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { supports } from '../../../shared/version-gates/support.ts';
import { isLost } from '../../model/claims.ts';
import { locationActions } from '../../model/locations/records.ts';
import { mounters } from '../../model/locations/volume-set.ts';
import { removeAction } from '../../store/tables.ts';
import type { MoverDeps } from './mover.ts';

/** Sends a record's pending calls to the nodes that are up. The call to a removed node is dropped. */
export async function cleanUp(deps: MoverDeps, id: string, signal: AbortSignal): Promise<void> {
  const { store, writer } = deps;
  for (const cleanup of store.get('location', id)?.cleanups ?? []) {
    const node = store.get('node', cleanup.nodeId);
    const location = store.get('location', id);
    if (location === undefined || (node !== undefined && isLost(node))) continue;
    if (supports(node?.description?.features, 'volume-copies')) {
      await perform(deps, location, cleanup, signal);
    }
    const now = store.get('location', id);
    if (now === undefined) return;
    const cleanups = now.cleanups.filter((other) => !sameValue(other, cleanup));
    await writer.write(locationActions([{ ...now, cleanups }]), signal);
  }
}

/** Removes the record of a volume that no service uses, once the user has removed the volume from its node. */
export async function forgetIfRemoved(
  { store, writer, copier }: MoverDeps,
  location: VolumeLocation,
  signal: AbortSignal,
): Promise<void> {
  const { id, meta, volume, nodeId, cleanups, left, move } = location;
  if (move || cleanups.length + left.length > 0 || mounters(store, location).length > 0) return;
  if (nodeId !== '') {
    const node = store.get('node', nodeId);
    if (isLost(node) || !supports(node?.description?.features, 'volume-copies')) return;
    if ((await copier.inspect(nodeId, volume, signal)).isPresent) return;
  }
  await writer.write([removeAction('location', id, meta?.version)], signal);
}

async function perform(
  { store, copier }: MoverDeps,
  { id, volume, nodeName }: VolumeLocation,
  cleanup: CopyCleanup,
  signal: AbortSignal,
): Promise<void> {
  const { kind, nodeId, copyId, movedTo } = cleanup;
  if (kind === 'discard') await copier.discard({ nodeId, volume, copyId }, signal);
  const facts = await copier.inspect(nodeId, volume, signal);
  // An operator can have chosen this node's volume in the meantime.
  const isCurrent = store.byKey('location', 'volume', volume).some((one) => one.nodeId === nodeId);
  const isPending = store.get('location', id)?.cleanups.some((one) => sameValue(one, cleanup));
  if (!facts.isPresent || isCurrent || !isPending) return;
  // The copy of an abandoned move is outdated too, if it was already put in place.
  if (kind === 'retire' || facts.copyId === copyId) {
    await copier.retire(
      { nodeId, volume, copyId: facts.copyId, movedTo: movedTo || nodeName },
      signal,
    );
  }
}
