import type { ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { completions } from '../../../shared/model/jobs/completions.ts';
import { restartRefusal, withForceUpdate } from '../../../shared/model/service/restart.ts';
import { readRestartMode } from '../../../shared/project/preview/read-restart.ts';
import { isSettled, unreadyWarnings } from '../../../shared/project/wait/order.ts';
import type { ServiceState, ServiceStates } from '../../../shared/project/wait/service-state.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { interruptible } from '../../follow/io/interruptible.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { hasSchedule } from '../../jobs/cron.ts';
import { printLine, warn } from '../../output/io/output.ts';
import { InterruptedError } from '../../terminal/interrupted-error.ts';
import { updateService } from './change-service.ts';
import { changeTogether } from './change-together.ts';
import { confirmLosses } from './confirm-losses.ts';
import { converge, TIMEOUTS_MS } from './converge.ts';
import { incompleteDataWarnings } from './initializing-tasks.ts';
import { provenServices, type WatchOptions, watchServices } from './service-watch.ts';

/**
 * Restarts or replaces the tasks of the services, and waits until they are ready. Throws at the first failure, and before any
 * change if one of the services cannot be restarted.
 */
export async function restartServices(
  engine: Engine,
  services: readonly ServiceJson[],
  {
    detach = false,
    yes = false,
    recreate = false,
  }: Readonly<Partial<Record<'detach' | 'yes' | 'recreate', boolean | undefined>>>,
): Promise<void> {
  const all = [...new Map(services.map((service) => [service.ID, service])).values()];
  all.forEach(checkRestart);
  const specs = all.map(({ Spec }) => Spec);
  const { replaced, query } = recreate
    ? { replaced: specs, query: '&keepContainers=0' }
    : await repeat(() => readRestartMode(engine, specs), { signal: engine.signal });
  await confirmLosses(engine, { yes }, replaced);
  const waiting = new Set(all);
  const begin = async (service: ServiceJson) => {
    waiting.delete(service);
    await beginRestart(engine, service, query);
    // The run of a scheduled job is not followed.
    if (detach || hasSchedule(service)) printLine(`started the restart of ${service.Spec.Name}`);
  };
  try {
    await interruptible(engine, async (signal) => {
      if (detach) {
        for (const service of all) await begin(service);
        return;
      }
      const proven = await provenServices(engine, namesOf(all));
      await changeTogether(engine, all, {
        begin,
        untilSomeFinish: (active) => untilSomeRestart(engine, active, { signal, proven }),
      });
    });
  } catch (error) {
    if (waiting.size > 0) warn(`not restarted: ${namesOf([...waiting]).join(', ')}`);
    if (!(error instanceof InterruptedError)) throw error;
    throw new InterruptedError('interrupted: a restart that has begun continues in the cluster');
  }
}

async function beginRestart(engine: Engine, service: ServiceJson, query: string): Promise<void> {
  const { ID } = service;
  const stopped = await incompleteDataWarnings(engine, { service: [ID] }, 'update');
  const warnings = await updateService(engine, ID, {
    query,
    change: (current) => {
      checkRestart(current);
      return withForceUpdate(current.Spec);
    },
    isApplied: (current, before) =>
      current.Spec.TaskTemplate.ForceUpdate !== before.Spec.TaskTemplate.ForceUpdate,
  });
  [...warnings, ...stopped].forEach(warn);
}

/** Waits until some of the restarts have finished, and reports and returns their services. */
async function untilSomeRestart(
  engine: Engine,
  active: readonly ServiceJson[],
  options: Pick<WatchOptions, 'signal' | 'proven'>,
): Promise<readonly ServiceJson[]> {
  if (active.some(hasSchedule)) return active.filter(hasSchedule);
  const job = active.find((service) => completions(service) !== undefined);
  if (job !== undefined) {
    await converge(engine, job.ID);
    printLine(`${job.Spec.Name} restarted`);
    return [job];
  }
  const names = namesOf(active);
  const rules = { ...options, withinMs: TIMEOUTS_MS.update, updated: new Set(names) };
  const hasFailed = (state: ServiceState) => state.failure !== undefined && !hasFinished(state);
  const isOver = (all: ServiceStates) =>
    all.values().some(hasFinished) && !all.values().some(hasFailed);
  const states = await watchServices(engine, names, rules, isOver);
  const finished = new Map([...states].filter(([, state]) => hasFinished(state)));
  for (const [name, state] of finished) {
    if (!state.awaitsPromotion) unreadyWarnings(new Map([[name, state]])).forEach(warn);
    printLine(state.awaitsPromotion ? `${name}: ${state.failure}` : `${name} restarted`);
  }
  return active.filter(({ Spec }) => finished.has(Spec.Name));
}

/** A canary that waits for the operator is not a failure. */
function hasFinished(state: ServiceState): boolean {
  return state.awaitsPromotion || isSettled(new Map([[state.name, state]]), new Set());
}

const namesOf = (services: readonly ServiceJson[]) => services.map(({ Spec }) => Spec.Name);

function checkRestart(service: ServiceJson): void {
  const refusal = restartRefusal(service);
  if (refusal !== undefined) throw new Error(`cannot restart ${service.Spec.Name}: ${refusal}`);
}
