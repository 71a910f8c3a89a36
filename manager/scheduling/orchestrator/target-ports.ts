import type { PortConfig, Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { isUpToDate, taskPortsKey } from '../../model/services/spec-change.ts';
import type { ServiceDraft } from './draft.ts';

/**
 * Records a change of the ingress ports' targets in the tasks, which it does not replace. The agents then check that
 * the tasks listen on the new targets.
 */
export function recordTargetPorts(draft: ServiceDraft, service: Service): void {
  const ports = service.spec?.endpoint?.ports ?? [];
  if (ports.every(({ publishMode }) => publishMode === 'host')) return;
  for (const slot of draft.slots.values()) {
    for (const entry of slot.wanted) {
      const { task } = entry;
      if (haveSameTargets(task.ports, ports) || !isUpToDate(task, service)) continue;
      if (taskPortsKey(task.ports) === taskPortsKey(ports)) entry.task = { ...task, ports };
    }
  }
}

function haveSameTargets(a: readonly PortConfig[], b: readonly PortConfig[]): boolean {
  const isSame = ({ targetPort, protocol }: PortConfig, index: number) =>
    targetPort === b[index]?.targetPort && (protocol || 'tcp') === (b[index].protocol || 'tcp');
  return a.length === b.length && a.every(isSame);
}
