import type { Autoscaling, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { followsLoad } from '../../../shared/model/autoscale/labels.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { recordsInLabels } from '../../../shared/project/resolve/bind-records.ts';
import { missingTasks } from '../../scheduling/orchestrator/next-task.ts';
import type { RoomCheck } from '../../scheduling/scheduler/account.ts';
import { groupOf } from '../../scheduling/scheduler/group.ts';
import type { Mirror } from '../../scheduling/scheduler/mirror.ts';
import type { ReadView } from '../../store/types.ts';
import type { WaitingTasks } from './demand.ts';

/**
 * Returns the tasks that the autoscaler has not added for lack of room or of idle CPU. The room is checked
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
  const { tasks: missing = 0, needsIdleCpu } = memory?.shortage ?? {};
  const wanted = present + missing;
  const room = check(service, wanted, { needsIdleCpu });
  const lacking = wanted - Math.max(present, room?.replicas ?? wanted);
  const [first, ...others] = lacking > 0 ? missingTasks(view, service, wanted).slice(-lacking) : [];
  if (first === undefined) return [];
  const { tasks, local, plugins = [], storage } = groupOf(view, mirror, [first, ...others]);
  const obstacle =
    local && local.home.kind !== 'anywhere' ? local.home.reason : bindObstacle(service.spec);
  return [{ serviceName: service.spec.name, tasks, plugins, storage, needsRoom: true, obstacle }];
}

/** A deployment restricts a service to the nodes that have the sources of its binds. */
function bindObstacle({ labels }: ServiceSpec): string | undefined {
  const paths = recordsInLabels(labels).flatMap(({ nodes, path }) => (nodes && path) ?? []);
  if (paths.length === 0) return undefined;
  return `the service is restricted to the nodes that have ${paths.join(', ')}, so put the files into its image or ship them from the project`;
}
