import type { Autoscaling, Service } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { type OverloadReason, scalingOf } from '../model/services/scaling.ts';
import type { Finding } from './finding.ts';

/** Reports the overload that the autoscaler has recorded, with the remedy for its reason. */
export function overloaded(scaling: Autoscaling | undefined, service: Service): Finding {
  const overload = scaling?.memory?.overload;
  const rules = scalingOf(service);
  if (overload === undefined || rules === undefined) return {};
  const name = service.spec?.name ?? '';
  const isInStack = service.spec?.labels[STACK_LABEL] !== undefined;
  const explain = `"shoal service explain ${name}"`;
  const remedies: Record<OverloadReason, string> = {
    'at-max': `run "shoal service autoscale ${name} --max ${2 * rules.max}"${isInStack ? ', and raise "max" in the Compose file too' : ''}`,
    'no-room': `add a node with "shoal node add ADDRESS", or read ${explain} for the reason on each node`,
    'no-help': `read "shoal service logs --tail 50 ${name}", check the service's dependencies and the load of its nodes, or raise the target`,
    held: `add tasks with "shoal scale ${name}=${rules.max}", and read ${explain}`,
  };
  const remedy = remedies[overload.reason as OverloadReason] as string | undefined;
  return { cause: overload.cause, ...(remedy && { remedy }) };
}
