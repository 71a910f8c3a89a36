/**
 * An operator's promotion of a copy. Only the copy's node knows for certain whether the copy is consistent, so the
 * promotion is provisional until that node's first proposal. The node cannot write or connect before that proposal has
 * been committed, so the earlier record can safely be restored until then.
 */
import type { Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Replication } from '../../../../shared/gen/shoal/v1/replication.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { copyStateOf } from '../../../../shared/model/volume/copy-state.ts';
import type { Random } from '../../../../shared/random.ts';
import { isTrusted } from '../../../../shared/replication/record.ts';
import { override } from '../../../../shared/replication/transitions.ts';
import type { Proposal } from '../../../../shared/replication/types.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import { hostnameOf } from '../../../model/volumes/claims.ts';
import type { ReadView } from '../../../store/types.ts';
import { newSecret, recordActions } from './records.ts';

/** Returns the writes that declare a node's copy current. The caller has accepted the possible loss of data. */
export function overrideActions(
  view: ReadView,
  volume: Volume,
  nodeId: string,
  random: Random,
): StoreAction[] {
  const { spec, replication } = volume;
  if (replication === undefined) throw invalid(`${spec?.name} is not a replicated volume`);
  const record = withoutPromotion(replication, random);
  const refuse = (reason: string) =>
    precondition(
      `cannot promote the copy of volume ${spec?.name} on ${hostnameOf(view, nodeId)}: ${reason}`,
    );
  if (!record.formatted) throw refuse('the volume has not been created yet');
  if (isDown(view.get('node', nodeId))) throw refuse('the node is down');
  if (isTrusted(record, nodeId)) throw refuse('it is already current');
  const peer = availableCopy(view, record);
  if (peer !== undefined)
    throw refuse(`the current copy on ${hostnameOf(view, peer)} is available`);
  if (copyStateOf(record, nodeId, (id) => view.get('node', id))?.disk === 'Inconsistent')
    throw refuse(
      'it is inconsistent, because its resync has not finished. Start the node of the other copy, or restore a backup',
    );
  const beforePromotion = { ...record, secret: '' };
  const promoted = override(record, nodeId, newSecret(random));
  return recordActions(view, volume, { ...promoted, beforePromotion });
}

/** Takes the records before and after an accepted proposal, and ends a provisional promotion of the proposing node. */
export function settlePromotion(
  before: Replication,
  after: Replication,
  { nodeId, kind }: Readonly<{ nodeId: string; kind: Proposal }>,
  random: Random,
): Replication {
  if (before.beforePromotion === undefined || before.forced !== nodeId) return after;
  if (kind === 'stale' || kind === 'disk-failed') return withoutPromotion(before, random);
  return { ...after, beforePromotion: undefined };
}

/** Cancels a provisional promotion if its node is down, or if a copy with every acknowledged write has returned. */
export function cancelPromotion(
  view: ReadView,
  record: Replication,
  random: Random,
): Replication | undefined {
  const { beforePromotion, forced } = record;
  if (beforePromotion === undefined) return undefined;
  const isVoid = isDown(view.get('node', forced)) || availableCopy(view, beforePromotion);
  return isVoid ? withoutPromotion(record, random) : undefined;
}

function withoutPromotion(record: Replication, random: Random): Replication {
  const { beforePromotion, epoch, errors, states } = record;
  if (beforePromotion === undefined) return record;
  return { ...beforePromotion, epoch: epoch + 1, errors, states, secret: newSecret(random) };
}

function availableCopy(view: ReadView, record: Replication): string | undefined {
  return record.copies.find((id) => isTrusted(record, id) && !isDown(view.get('node', id)));
}
