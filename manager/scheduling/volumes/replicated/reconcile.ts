/** Computes the leader's next transaction for one replicated volume. */

import type { Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import { NodeAvailability } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Replication } from '../../../../shared/gen/shoal/v1/replication.ts';
import { VolumeSpec } from '../../../../shared/gen/shoal/v1/storage.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { isAutoReplicated, wantedSize } from '../../../../shared/model/volume/auto-replication.ts';
import type { Random } from '../../../../shared/random.ts';
import { type Facts, plan, planDeletion } from '../../../../shared/replication/plan.ts';
import { holdersOf, isTrusted, peerOf } from '../../../../shared/replication/record.ts';
import { advance, resize } from '../../../../shared/replication/transitions.ts';
import type { Unit } from '../../../model/loop/loop.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import { claimId, isReleased } from '../../../model/volumes/claims.ts';
import { openReplacements } from '../../../model/volumes/replacements.ts';
import { removeAction, updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import { misfitOf, NO_MISFIT } from './companions.ts';
import { growingNodes } from './growing-nodes.ts';
import { addressOf, bestNode, freeBytes, hasWireguard } from './placement.ts';
import { problemOf } from './problem.ts';
import { cancelPromotion } from './promotion.ts';
import {
  knownStates,
  MAX_SIZE_BYTES,
  MIN_GROWTH,
  newSecret,
  recordActions,
  roundSize,
} from './records.ts';

/** A blocked link causes no further replacement once this many former copies occupy space. */
const MAX_RETIRED_FOR_LINK = 2;

export type Context = Readonly<{
  view: ReadView;
  random: Random;
  /** The copies that have been unavailable for longer than the replacement delay. */
  overdue: readonly string[];
  /** The copies that have been behind a blocked link for that long. */
  unlinked: readonly string[];
}>;

/** Returns an empty unit if the volume needs no change. */
export function reconcile(context: Context, volume: Volume, record: Replication): Unit {
  const { view } = context;
  if (isAbandoned(view, volume) && !volume.pendingDelete)
    return [updateAction('volume', { ...volume, pendingDelete: true })];
  const facts = factsOf(context, volume, record);
  const deleting = volume.pendingDelete && view.countByKey('claim', 'volume', volume.id) === 0;
  if (deleting && holdersOf(record).length === 0) {
    return [removeAction('volume', volume.id, volume.meta?.version)];
  }
  if (!deleting && record.beforePromotion !== undefined) {
    // Nothing else changes until the node has checked its copy, because a replacement could delete the other copy.
    const cancelled = cancelPromotion(view, record, context.random);
    return cancelled ? recordActions(view, volume, cancelled) : [];
  }
  const next = deleting
    ? planDeletion(record, facts)
    : (plan(record, facts) ?? grow(volume, record) ?? relink(context, record));
  if (next !== undefined) return recordActions(view, volume, next);
  const requiredBytes = automaticSize(view, volume, record);
  if (requiredBytes !== undefined && volume.spec !== undefined)
    return [updateAction('volume', { ...volume, spec: { ...volume.spec, requiredBytes } })];
  const hasStaleState = !sameValue(knownStates(view, record), record.states);
  if (hasStaleState || problemOf(view, volume) !== volume.problem)
    return recordActions(view, volume, record);
  return evictDisklessPrimary(context, volume, record);
}

function factsOf(context: Context, volume: Volume, record: Replication): Facts {
  const { view, random, overdue, unlinked } = context;
  const { sizeBytes, encrypted, copies } = record;
  const { spec = VolumeSpec.fromPartial({}) } = volume;
  const misfit = isAutoReplicated(spec.labels) ? misfitOf(view, spec.name) : NO_MISFIT;
  const needs = { spec, sizeBytes, encrypted, misfit };
  const candidate = (remaining: string) => {
    const other = view.get('node', remaining);
    // A former copy comes last, because its data is worth keeping and its disk might be the one that failed.
    return bestNode(view, needs, other, holdersOf(record)) ?? bestNode(view, needs, other, copies);
  };
  const isMisplaced = (id: string) => {
    const node = view.get('node', id);
    const better = node && misfit(node) > 0 && candidate(peerOf(record, id) ?? '');
    return Boolean(better && misfit(better) < misfit(node));
  };
  // The remaining node can be the one that blocks the link. No former copy is deleted for another attempt.
  const canTryAnotherLink = (id: string) =>
    record.retired.length < MAX_RETIRED_FOR_LINK &&
    bestNode(view, needs, view.get('node', peerOf(record, id) ?? ''), holdersOf(record)) !==
      undefined;
  return {
    claimant: view.byKey('claim', 'volume', volume.id).find((claim) => !isReleased(claim))?.nodeId,
    isLost: (id) => isDown(view.get('node', id)),
    isRemoved: (id) => view.get('node', id) === undefined,
    isDue: (id) =>
      overdue.includes(id) ||
      (unlinked.includes(id) && canTryAnotherLink(id)) ||
      view.get('node', id)?.spec?.availability === NodeAvailability.DRAIN ||
      isMisplaced(id),
    candidate: (remaining) => candidate(remaining)?.id,
    newSecret: () => newSecret(random),
  };
}

/** Reports whether a volume was created for a replacement that has ended without using it. */
function isAbandoned(view: ReadView, { stagedFor }: Volume): boolean {
  return stagedFor !== undefined && !openReplacements(view).some(({ id }) => id === stagedFor);
}

/** Returns the size that a volume of `x-replicate` grows to, as far as its limit and the space on both nodes allow. */
function automaticSize(view: ReadView, { spec }: Volume, record: Replication): number | undefined {
  const { sizeBytes, capacityBytes } = record;
  if (spec === undefined || !isAutoReplicated(spec.labels) || capacityBytes < sizeBytes)
    return undefined;
  const wanted = wantedSize(record, spec.limitBytes);
  if (wanted <= sizeBytes) return undefined;
  const free = growingNodes(view, record).map((node) => freeBytes(view, node, spec));
  const affordable = sizeBytes + Math.floor(Math.min(...free) / MIN_GROWTH) * MIN_GROWTH;
  const size = Math.min(wanted, affordable, MAX_SIZE_BYTES);
  return size > spec.requiredBytes ? size : undefined;
}

function grow({ spec }: Volume, record: Replication): Replication | undefined {
  const sizeBytes = roundSize(spec?.requiredBytes ?? 0);
  return record.formatted && sizeBytes > record.sizeBytes ? resize(record, sizeBytes) : undefined;
}

/** Follows a changed address, and enables encryption once both nodes support it. The new secret makes them reconnect. */
function relink({ view, random }: Context, record: Replication): Replication | undefined {
  const nodes = record.copies.map((id) => view.get('node', id));
  const addresses = Object.fromEntries(
    record.copies.map((id, i) => [id, addressOf(nodes[i]) || (record.addresses[id] ?? '')]),
  );
  const encrypted = record.encrypted || (nodes.length === 2 && nodes.every(hasWireguard));
  const moved = record.copies.some((id) => addresses[id] !== record.addresses[id]);
  if (!moved && encrypted === record.encrypted) return undefined;
  return advance(record, { addresses, encrypted, secret: newSecret(random) });
}

/** Moves the tasks off a primary whose disk has not recovered. The node stays primary until it has unmounted the volume. */
function evictDisklessPrimary(
  { view, overdue }: Context,
  { id }: Volume,
  record: Replication,
): Unit {
  const { primary } = record;
  const peer = peerOf(record, primary) ?? '';
  const claim = view.get('claim', claimId(id, primary));
  if (claim === undefined || !overdue.includes(primary) || !record.failed.includes(primary))
    return [];
  const canMove =
    isTrusted(record, peer) &&
    !isDown(view.get('node', peer)) &&
    !isDown(view.get('node', primary));
  return canMove ? [removeAction('claim', claim.id, claim.meta?.version)] : [];
}
