import type { Autoscaling } from '../../../shared/gen/shoal/v1/objects.ts';
import { followsLoad } from '../../../shared/model/autoscale/labels.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { missingTasks } from '../../scheduling/orchestrator/next-task.ts';
import type { RoomCheck } from '../../scheduling/scheduler/account.ts';
import { groupOf } from '../../scheduling/scheduler/group.ts';
import type { Mirror } from '../../scheduling/scheduler/mirror.ts';
import type { ReadView } from '../../store/types.ts';
import type { WaitingTasks } from './demand.ts';

/**
 * Returns the tasks that the autoscaler has not added for lack of room, if a new host could run them. The room is checked
 * again, because the record of a shortage outlasts the arrival of a host by a moment.
 */
export function shortageTasks(
  view: ReadView,
  mirror: Mirror,
  check: RoomCheck,
  { id, memory }: Autoscaling,
): WaitingTasks[] {
  const service = view.get('service', id);
  if (service?.spec === undefined || service.hold !== undefined || !followsLoad(service.spec))
    return [];
  const present = replicasOf(service.spec) ?? 0;
  const wanted = present + (memory?.shortage?.tasks ?? 0);
  const lacking = wanted - Math.max(present, check(service, wanted)?.replicas ?? wanted);
  const [first, ...others] = lacking > 0 ? missingTasks(view, service, wanted).slice(-lacking) : [];
  if (first === undefined) return [];
  const { tasks, local, plugins = [], storage } = groupOf(view, mirror, [first, ...others]);
  if (local !== undefined && local.home.kind !== 'anywhere') return [];
  return [{ serviceName: service.spec.name, tasks, plugins, storage, needsRoom: true }];
}
