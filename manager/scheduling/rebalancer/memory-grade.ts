import type { MemoryGrade } from '../../../shared/docker/api/server-loss.ts';
import { formatBinarySize } from '../../../shared/docker/size.ts';
import { displayName } from '../../model/find.ts';
import type { NodeInfo } from '../scheduler/filter.ts';
import { capacityOf, isOverfull } from '../scheduler/room.ts';
import type { Sizes } from '../scheduler/sizes.ts';
import { MutableUsage } from '../scheduler/usage.ts';

/** An expected lack of memory, and the services whose tasks it affects. */
export type Shortage = Readonly<{
  grade: Exclude<MemoryGrade, 'fits'>;
  detail: string;
  serviceIds: readonly string[];
}>;

/** Returns undefined if the peaks of a node's tasks fit. `typical` has the sizes without the peaks. */
export function shortageOn(seen: NodeInfo, typical: Sizes): Shortage | undefined {
  if (!isOverfull(seen)) return undefined;
  const { node } = seen;
  const usual = new MutableUsage(seen.usage, typical);
  const isCertain = isOverfull({ node, usage: usual });
  const bytes = (isCertain ? usual : seen.usage).expectedMemoryBytes;
  const [needed, capacity] = [bytes, capacityOf(node)].map((one) => formatBinarySize(one, ' '));
  const state =
    bytes > capacityOf(node)
      ? `would need ${isCertain ? 'about' : 'up to'} ${needed} of its ${capacity}`
      : 'is already low on memory';
  return {
    grade: isCertain ? 'does-not-fit' : 'may-not-fit',
    detail: `${displayName('node', node)} ${state}`,
    serviceIds: seen.usage.tasksOfService.keys(),
  };
}

/** Returns the first shortage of the worst grade. */
export function worstOf(shortages: readonly (Shortage | undefined)[]): Shortage | undefined {
  return shortages.find((one) => one?.grade === 'does-not-fit') ?? shortages.find(Boolean);
}
