// Finds the task whose log explains why a release has broken the address of a service that it has not changed.

import { type Release, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { isUpToDate } from '../../model/services/spec-change.ts';
import type { ReadView } from '../../store/types.ts';
import type { Failure } from './step.ts';

/**
 * Returns the failure of an address with a task of the nearest changed dependency, or else of any changed service. A
 * proxy in front of a broken application logs only the status, and the application logs the cause.
 */
export function withCulprit(view: ReadView, release: Release, failure: Failure): Failure {
  const changed = release.services.filter(({ applied, runsOnce }) => applied > 0 && !runsOnce);
  if (changed.some(({ name }) => name === failure.service)) return failure;
  const names = new Set([failure.service]);
  // The iteration also visits the names that it adds.
  for (const name of names)
    for (const { service, on } of release.needs) if (service === name) names.add(on);
  for (const name of [...names, ...changed.map((one) => one.name)]) {
    const service = view.get('service', changed.find((one) => one.name === name)?.serviceId ?? '');
    const task = replicaTasks(view, service?.id ?? '').find(
      (one) => service && isUpToDate(one, service) && (one.status?.state ?? 0) >= TaskState.RUNNING,
    );
    if (task === undefined) continue;
    const message = `${failure.message}\nThe release has not changed ${failure.service}, so the cause can be in ${name}.`;
    return { ...failure, message, taskId: task.id };
  }
  return failure;
}
