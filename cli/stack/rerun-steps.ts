import type { Step } from '../../shared/compose/plan.ts';
import type { Stack } from '../../shared/compose/stack.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import type { ServiceJson, TaskJson } from '../../shared/docker/api/swarm.ts';
import { CRON_SCHEDULE_LABEL } from '../../shared/labels/names.ts';
import { finishesOnSuccess } from '../../shared/model/service/lifecycle.ts';
import type { Engine } from '../engine/io/engine.ts';

/**
 * Returns steps for the unchanged services that run again in every deployment. These are jobs, as in Docker, and
 * services with `restart: "no"` or without `restart` that have exited, as in `docker compose up`. Scheduled jobs wait for their schedule.
 * A service whose `pre_start` step has failed gets a forced update, which repeats the step.
 */
export async function rerunSteps(
  engine: Pick<Engine, 'get'>,
  after: Stack,
  steps: readonly Step[],
  live: readonly ServiceSpecJson[],
): Promise<readonly Step[]> {
  const changed = new Set(steps.filter(({ kind }) => kind === 'update').map(({ name }) => name));
  const existing = new Set(live.map(({ Name }) => Name));
  const reruns: Step[] = [];
  for (const { Name: name, Mode, Labels, PreStart, EndpointSpec } of after.services) {
    if (!existing.has(name) || changed.has(name) || Labels?.[CRON_SCHEDULE_LABEL] !== undefined)
      continue;
    if (Mode.ReplicatedJob !== undefined || Mode.GlobalJob !== undefined) {
      reruns.push({ kind: 'update', name, replaces: true, change: (spec) => spec });
    } else if (PreStart && (await hasFailedStep(engine, name))) {
      reruns.push({ kind: 'update', name, replaces: true, change: forced });
    } else if (after.oneShots.has(name) || finishesOnSuccess(Labels, EndpointSpec?.Ports)) {
      const tasks = await engine.get<TaskJson[]>('/tasks', { service: [name] });
      if (tasks.length > 0 && tasks.every(({ DesiredState }) => DesiredState === 'shutdown'))
        reruns.push({ kind: 'update', name, replaces: true, change: forced });
    }
  }
  return reruns;
}

async function hasFailedStep(engine: Pick<Engine, 'get'>, name: string): Promise<boolean> {
  const service = await engine.get<ServiceJson>(`/services/${encodeURIComponent(name)}`);
  return service.PreStartStatus?.Failed === true;
}

function forced(spec: ServiceSpecJson): ServiceSpecJson {
  // A counter beyond 2^53 is not a number here. Any other value also replaces the tasks.
  const { ForceUpdate: count = 0 } = spec.TaskTemplate;
  const ForceUpdate = Number.isSafeInteger(count) ? count + 1 : 0;
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate } };
}
