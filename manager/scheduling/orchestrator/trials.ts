// Decides what the node of a new task has to check before the task gets traffic.
import type { Task, Trial } from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { isPublic } from '../../../shared/model/http/internal-routes.ts';
import { hostOf } from '../../../shared/model/http/probe.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import { runsToCompletion } from '../../../shared/model/jobs/jobs.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { achievementsOf } from '../../../shared/model/service/readiness.ts';
import { rolloutOf } from '../../../shared/model/service/rollout-labels.ts';
import { hasServed } from '../../../shared/model/serving/serving.ts';
import { hasFailedBeforeRelease } from '../../model/services/releases.ts';
import { labelFilterKey } from '../../store/indexes.ts';
import type { ReadView } from '../../store/types.ts';

/** Sets `Task.trial` and `Task.probe_host` in the new tasks of one reconciliation of a service. */
export class Trials {
  readonly #view: ReadView;
  readonly #fields = new Map<number, Pick<Task, 'trial' | 'probeHost'>>();

  constructor(view: ReadView) {
    this.#view = view;
  }

  assign(task: Task): Task {
    if (runsToCompletion(task)) return task;
    let fields = this.#fields.get(task.specVersion);
    if (fields === undefined) {
      const [trial, probeHost] = [trialOf(this.#view, task), probeHostOf(this.#view, task)];
      fields = { ...(trial && { trial }), ...(probeHost && { probeHost }) };
      this.#fields.set(task.specVersion, fields);
    }
    return { ...task, ...fields };
  }
}

/**
 * Returns what the last version that has served has achieved. A version that has served itself gets no trial, because its
 * errors have another cause, such as a database that is down.
 */
function trialOf(view: ReadView, task: Task): Trial | undefined {
  const { serviceId, serviceName, serviceLabels, specVersion } = task;
  const state = view.get('service', serviceId)?.updateStatus?.state;
  // A canary is meant to be evaluated with real requests. A service that joins the task's network may be the one that listens.
  const isExempt =
    state === 'rollback_started' ||
    state === 'rollback_paused' ||
    rolloutOf(serviceLabels).canary > 0 ||
    view.countByKey('service', 'networkOf', serviceName) > 0;
  if (isExempt) return undefined;
  let last: Task[] = [];
  for (const other of view.tasksOfService(serviceId)) {
    if (isPreStart(other) || !hasServed(other)) continue;
    if (other.specVersion >= specVersion) return undefined;
    const lastVersion = last[0]?.specVersion ?? -1;
    if (other.specVersion > lastVersion) last = [other];
    else if (other.specVersion === lastVersion) last.push(other);
  }
  const all = last.map(achievementsOf);
  const recorded = [...new Set(all.flatMap((one) => one.workingPorts))].sort((a, b) => a - b);
  // The nodes have recorded these ports at the start of their tasks.
  const isOutdated = recorded.length > 0 && hasFailedBeforeRelease(view, serviceName);
  const workingPorts = isOutdated ? [] : recorded;
  const hasOpenTarget = all.some((one) => one.hasOpenTarget);
  return workingPorts.length > 0 || hasOpenTarget ? { workingPorts, hasOpenTarget } : undefined;
}

/** An application behind its project's proxy usually accepts only the host names of the site. */
function probeHostOf(view: ReadView, { serviceLabels }: Task): string | undefined {
  const stack = serviceLabels[STACK_LABEL];
  if (stack === undefined || !hasComposeLifecycle(serviceLabels)) return undefined;
  return view
    .byKey('service', 'label', labelFilterKey(`${STACK_LABEL}=${stack}`))
    .filter(({ spec }) => spec?.labels[STACK_LABEL] === stack)
    .flatMap(({ spec }) => routesOfSpec(spec))
    .filter((route) => isPublic(route) && !route.redirectTo)
    .map(hostOf)
    .sort()[0];
}
