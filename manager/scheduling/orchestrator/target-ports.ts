import type { Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { awaitedPortsOf, haveSameTargets, portsFor } from '../../model/routes/port-targets.ts';
import { isUpToDate, taskPortsKey } from '../../model/services/spec-change.ts';
import type { ServiceDraft } from './draft.ts';

/**
 * Records a change of the ingress ports in the tasks, which it does not replace. A task keeps an old target until it
 * listens on the new one, and its agent watches `Task.awaited_ports` meanwhile.
 */
export function recordTargetPorts(draft: ServiceDraft, service: Service): void {
  for (const slot of draft.slots.values())
    for (const entry of slot.wanted)
      entry.task = withAwaitedPorts(withPorts(entry.task, service), service);
}

function withPorts(task: Task, service: Service): Task {
  const wanted = service.spec?.endpoint?.ports ?? [];
  if (haveSameTargets(task.ports, wanted) || !isUpToDate(task, service)) return task;
  if (wanted.every(({ publishMode }) => publishMode === 'host')) return task;
  if (taskPortsKey(task.ports) !== taskPortsKey(wanted)) return task;
  const ports = portsFor(task, service);
  return haveSameTargets(task.ports, ports) ? task : { ...task, ports };
}

function withAwaitedPorts(task: Task, service: Service): Task {
  const ports = awaitedPortsOf(task, service);
  const awaitedPorts = ports.length > 0 && isUpToDate(task, service) ? { ports } : undefined;
  return sameValue(awaitedPorts, task.awaitedPorts) ? task : { ...task, awaitedPorts };
}
