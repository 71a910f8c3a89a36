import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import { CRON_SCHEDULE_LABEL } from '../../../shared/labels/names.ts';
import { replicasOfJson } from '../../../shared/model/replica/json.ts';
import { finishesOnSuccess } from '../../../shared/model/service/lifecycle.ts';
import { canaryRulesOf } from '../../../shared/model/service/rollout-labels.ts';
import type { Stack } from '../../../shared/project/compose/stack.ts';
import type { Step } from '../../../shared/project/steps/steps.ts';
import { stateOfJson } from '../../../shared/project/wait/json-state.ts';
import { updateJsonReason } from '../../../shared/reasons/read.ts';
import type { Engine } from '../../engine/io/engine.ts';

type Change = (spec: ServiceSpecJson) => ServiceSpecJson;

type States = Readonly<{
  names: readonly string[];
  services: readonly ServiceJson[];
  tasks: readonly TaskJson[];
}>;

/** Reads the state of the existing services of a file. Scheduled jobs wait for their schedule, and are left out. */
export async function readRerunStates(
  engine: Pick<Engine, 'get'>,
  wanted: Stack,
  live: readonly ServiceSpecJson[],
): Promise<States> {
  const existing = new Set(live.map(({ Name }) => Name));
  const names = wanted.services
    .filter(({ Name, Labels }) => existing.has(Name) && Labels?.[CRON_SCHEDULE_LABEL] === undefined)
    .map(({ Name }) => Name);
  if (names.length === 0) return { names, services: [], tasks: [] };
  const [services, tasks] = await Promise.all([
    engine.get<ServiceJson[]>('/services?status=true', { name: names }),
    engine.get<TaskJson[]>('/tasks', { service: names, '_up-to-date': ['true'] }),
  ]);
  return { names, services, tasks };
}

/**
 * Returns steps for the unchanged services that a deployment runs again. These are jobs, as in Docker, services with
 * `restart: "no"` or without `restart` that have exited, as in `docker compose up`, servers that have exited, and
 * services that have stopped at a failure.
 */
export function rerunSteps(
  after: Stack,
  steps: readonly Step[],
  { names, services, tasks }: States,
): readonly Step[] {
  const changed = new Set(steps.filter(({ kind }) => kind === 'update').map(({ name }) => name));
  const unchanged = names.filter((name) => !changed.has(name));
  return unchanged.flatMap((name): Step[] => {
    const service = services.find(({ Spec }) => Spec.Name === name);
    const own = tasks.filter(({ ServiceID }) => ServiceID === service?.ID);
    const change = service && rerunOf(service, own, after);
    return change ? [{ kind: 'update', name, replaces: true, change }] : [];
  });
}

/** Returns the steps with updates that replace the tasks of existing services. */
export function withRestarts(steps: readonly Step[], names: readonly string[]): readonly Step[] {
  const isUpdated = (name: string) =>
    steps.some((step) => step.kind === 'update' && step.name === name);
  return [
    ...steps.map(
      (step): Step =>
        step.kind === 'update' && !step.replaces && names.includes(step.name)
          ? { ...step, replaces: true, change: (spec) => forced(step.change(spec)) }
          : step,
    ),
    ...names
      .filter((name) => !isUpdated(name))
      .map((name): Step => ({ kind: 'update', name, replaces: true, change: forced })),
  ];
}

/** Returns the update that runs a service again, if it needs one. `tasks` are those of its current spec. */
function rerunOf(
  service: ServiceJson,
  tasks: readonly TaskJson[],
  { oneShots, needs }: Stack,
): Change | undefined {
  const { Spec, UpdateStatus, PreStartStatus } = service;
  const { Mode, Labels = {}, EndpointSpec } = Spec;
  if (Mode.ReplicatedJob !== undefined || Mode.GlobalJob !== undefined) return resubmitted;
  if (PreStartStatus !== undefined) return PreStartStatus.Failed ? forced : undefined;
  // The old tasks of a failed update can still be running.
  const hasExited =
    !service.ServiceStatus?.RunningTasks &&
    tasks.length > 0 &&
    tasks.every(({ DesiredState }) => DesiredState === 'shutdown');
  if (hasExited && (oneShots.has(Spec.Name) || finishesOnSuccess(Labels, EndpointSpec?.Ports)))
    return forced;
  const waits = needs.filter(({ on }) => on === Spec.Name).map(({ until }) => until);
  const replicas = replicasOfJson(Spec, tasks, waits);
  if (hasExited && replicas.some(({ state }) => state === 'exited')) return forced;
  const { failing, reached, running } = stateOfJson(service, tasks);
  if (!reached.healthy && failing.some(({ state }) => state === 'abandoned')) return forced;
  // Submitting the same spec continues a paused update, and keeps the updated tasks and the rollback target. The managers
  // ignore that for a service with canary rules.
  if (updateJsonReason(UpdateStatus)?.code === 'update-failed')
    return canaryRulesOf(Labels ?? {}) === undefined ? resubmitted : forced;
  // A new task does not wait for the restart delay, and gets the registry credentials of this deployment.
  const cannotStart = failing.some(({ failure }) => failure.cause.kind !== 'crash');
  return cannotStart && running.length === 0 && !reached.started ? forced : undefined;
}

const resubmitted: Change = (spec) => spec;

function forced(spec: ServiceSpecJson): ServiceSpecJson {
  // A counter beyond 2^53 is not a number here. Any other value also replaces the tasks.
  const { ForceUpdate: count = 0 } = spec.TaskTemplate;
  const ForceUpdate = Number.isSafeInteger(count) ? count + 1 : 0;
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate } };
}
