import { parseAutoscaleLabels } from '../../../shared/model/autoscale/labels.ts';
import { routeAddresses, routeErrors, routesOf } from '../../../shared/model/http/routes.ts';
import { parseCronLabels } from '../../../shared/model/jobs/cron-labels.ts';
import { availabilityGroupErrors } from '../../../shared/model/service/availability-group.ts';
import { rolloutErrors } from '../../../shared/model/service/rollout-labels.ts';
import { PlaceError } from '../../../shared/project/compose/reader.ts';
import type { Stack } from '../../../shared/project/compose/stack.ts';

/**
 * Validates `x-cron`, `x-autoscale`, `x-http`, `x-canary` and `x-availability-group` up front. The managers would reject them only after part
 * of the stack is deployed.
 */
export function withCheckedLabels(read: Stack, stack: string): Stack {
  const routed = new Map<string, string>();
  for (const { Name, Labels, Mode } of read.services) {
    const errors = [parseCronLabels, parseAutoscaleLabels].flatMap((parse) => {
      const result = parse(Labels ?? {});
      return result?.ok === false ? result.errors : [];
    });
    errors.push(...routeErrors(Labels ?? {}), ...rolloutErrors(Labels ?? {}));
    const isJob = Mode.ReplicatedJob !== undefined || Mode.GlobalJob !== undefined;
    errors.push(...availabilityGroupErrors(Labels ?? {}, isJob));
    for (const address of routeAddresses(routesOf(Labels ?? {}))) {
      const other = routed.get(address);
      if (other !== undefined) errors.push(`the route ${address} is also declared by ${other}`);
      routed.set(address, Name);
    }
    if (errors.length > 0)
      throw new PlaceError(`services.${Name.slice(stack.length + 1)}`, errors.join('; '));
  }
  return read;
}
