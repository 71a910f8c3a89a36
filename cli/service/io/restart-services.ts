import type { ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { restartRefusal, withForceUpdate } from '../../../shared/model/service/restart.ts';
import { readRestartMode } from '../../../shared/project/preview/read-restart.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { interruptible } from '../../follow/io/interruptible.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { hasSchedule } from '../../jobs/cron.ts';
import { printLine, warn } from '../../output/io/output.ts';
import { InterruptedError } from '../../terminal/interrupted-error.ts';
import { updateService } from './change-service.ts';
import { confirmLosses } from './confirm-losses.ts';
import { followChange } from './converge.ts';
import { incompleteDataWarnings } from './initializing-tasks.ts';

/**
 * Restarts or replaces the tasks of the services, one service after the other, and follows each like an update. Throws at the first
 * failure, and before any change if one of the services cannot be restarted.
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
  const waiting = [...new Map(services.map((service) => [service.ID, service])).values()];
  waiting.forEach(checkRestart);
  const specs = waiting.map(({ Spec }) => Spec);
  const { replaced, query } = recreate
    ? { replaced: specs, query: '' }
    : await repeat(() => readRestartMode(engine, specs), { signal: engine.signal });
  await confirmLosses(engine, { yes }, replaced);
  try {
    await interruptible(engine, async () => {
      for (let next = waiting.shift(); next !== undefined; next = waiting.shift())
        await restart(engine, next, query, detach);
    });
  } catch (error) {
    const names = waiting.map(({ Spec }) => Spec.Name);
    if (names.length > 0) warn(`not restarted: ${names.join(', ')}`);
    if (!(error instanceof InterruptedError)) throw error;
    throw new InterruptedError('interrupted: a restart that has begun continues in the cluster');
  }
}

async function restart(
  engine: Engine,
  service: ServiceJson,
  query: string,
  detach: boolean,
): Promise<void> {
  const { ID, Spec } = service;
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
  // The run of a scheduled job is not followed.
  if (detach || hasSchedule(service)) printLine(`started the restart of ${Spec.Name}`);
  else printLine((await followChange(engine, ID, 'update')) ?? `${Spec.Name} restarted`);
}

function checkRestart(service: ServiceJson): void {
  const refusal = restartRefusal(service);
  if (refusal !== undefined) throw new Error(`cannot restart ${service.Spec.Name}: ${refusal}`);
}
