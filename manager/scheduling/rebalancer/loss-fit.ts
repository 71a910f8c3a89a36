// Predicts with the scheduler's planner whether the tasks of a lost node would start on the others.
import type { Node, Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ReadView } from '../../store/types.ts';
import type { Mirror } from '../scheduler/mirror.ts';
import { relocate } from '../scheduler/relocation.ts';
import { groupsOn, loaded, othersOf, warningOf } from './reboot-fit.ts';

export type LossFit = Readonly<{
  /** Why no task of a service would get a node, by the service's id. */
  refusals: ReadonlyMap<string, string>;
  /** Set if the tasks that move are expected to exhaust the memory of another node. */
  warning: string | undefined;
}>;

/** One request loads at most this many tasks, and lets the planner examine at most this many nodes in total. */
const MAX_TASKS = 20_000;
const MAX_EVALUATIONS = 20_000;

/** Returns a function that predicts the loss of a node. Its result is undefined if that would take too long. */
export function lossCheck(
  view: ReadView,
  nowMs: number,
  moves: (service: Service, task: Task) => boolean,
): (node: Node) => LossFit | undefined {
  const fits = new Map<string, LossFit>();
  let mirror: Mirror | undefined;
  return (node) => {
    const isAffordable =
      view.count('task') <= MAX_TASKS && fits.size * view.count('node') < MAX_EVALUATIONS;
    if (fits.has(node.id) || !isAffordable) return fits.get(node.id);
    mirror ??= loaded(view, nowMs);
    const groups = groupsOn(view, mirror, node, moves);
    const relocation = relocate(mirror, othersOf(view, node), groups, mirror);
    const refusals = new Map<string, string>();
    for (const [id, own] of Map.groupBy(relocation.decisions, ({ task }) => task.serviceId)) {
      const waiting = own.filter((decision) => decision.kind === 'wait');
      if (waiting[0] && waiting.length === own.length) refusals.set(id, waiting[0].err);
    }
    fits.set(node.id, { refusals, warning: warningOf(node, relocation) });
    return fits.get(node.id);
  };
}
