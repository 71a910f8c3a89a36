import { formatBinarySize } from '../../../../shared/docker/size.ts';
import type { Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Replication } from '../../../../shared/gen/shoal/v1/replication.ts';
import { isAutoReplicated } from '../../../../shared/model/volume/auto-replication.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import { hostnameOf } from '../../../model/volumes/claims.ts';
import type { ReadView } from '../../../store/types.ts';
import { growingNodes } from './growing-nodes.ts';
import { freeBytes } from './placement.ts';
import { MAX_SIZE_BYTES, MIN_GROWTH } from './records.ts';

export type GrowthObstacle = Readonly<{ reason: string; remedy: string }>;

/** Explains why a replicated volume that is nearly full has not grown. Returns undefined if nothing is known to block it. */
export function growthObstacle(view: ReadView, volume: Volume): GrowthObstacle | undefined {
  const { spec, replication: record } = volume;
  if (spec === undefined || record === undefined) return undefined;
  const { sizeBytes, capacityBytes } = record;
  if (capacityBytes < sizeBytes) return unfinishedGrowth(view, volume, record);
  if (sizeBytes >= MAX_SIZE_BYTES)
    return { reason: 'it has the maximum size', remedy: 'move data to another volume' };
  if (!isAutoReplicated(spec.labels)) return undefined;
  if (spec.limitBytes > 0 && sizeBytes >= spec.limitBytes) {
    return {
      reason: `it has reached its limit of ${formatBinarySize(spec.limitBytes)}`,
      remedy: 'raise its limit under x-replicate and deploy again',
    };
  }
  const nodes = growingNodes(view, record);
  const full = nodes.filter((node) => freeBytes(view, node, spec) < MIN_GROWTH);
  const running = full.filter((node) => !isDown(node));
  const hosts = (running.length > 0 ? running : full)
    .map(({ id }) => hostnameOf(view, id))
    .join(' and ');
  if (hosts === '') return undefined;
  return {
    reason: `there is no space for its growth on ${hosts}`,
    remedy: `${running.length > 0 ? '' : `start ${hosts} and `}free space on ${hosts}`,
  };
}

function unfinishedGrowth(
  view: ReadView,
  { problem }: Volume,
  record: Replication,
): GrowthObstacle {
  const reason = `its growth to ${formatBinarySize(record.sizeBytes)} has not finished${problem && ` (${problem})`}`;
  const failing = record.current.find((id) => id in record.errors);
  const lost = record.current.find((id) => isDown(view.get('node', id)));
  if (failing !== undefined)
    return { reason, remedy: `fix the error on ${hostnameOf(view, failing)}` };
  if (lost !== undefined) return { reason, remedy: `start ${hostnameOf(view, lost)}` };
  return { reason, remedy: 'wait until the space has been added' };
}
