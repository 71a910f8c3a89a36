import { setTimeout as sleep } from 'node:timers/promises';
import { isOpen, type ServiceStates, serviceState } from '../../../shared/deploy/service-state.ts';
import { beginWait, checkWait, type WaitRules } from '../../../shared/deploy/wait.ts';
import type { ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { ProgressDisplay } from './progress-display.ts';
import { lastOutput } from './service-logs.ts';

const POLL_MS = 300;

export type WatchOptions = WaitRules & Readonly<{ signal: AbortSignal }>;

/**
 * Polls the services until `isOver` returns true, shows their progress on a terminal, and returns their last states.
 * Throws if a service fails or if `withinMs` elapses.
 */
export async function watchServices(
  engine: Engine,
  names: readonly string[],
  options: WatchOptions,
  isOver: (states: ServiceStates) => boolean,
): Promise<ServiceStates> {
  const display = new ProgressDisplay();
  try {
    for (let times = beginWait(performance.now()); ; ) {
      const states = await statesOf(engine, names);
      const result = checkWait(states, isOver(states), options, times, performance.now());
      if (result.kind === 'over') return states;
      display.show([...states.values()].filter(isOpen));
      if (result.kind === 'failed') {
        const output = result.task ? await lastOutput(engine, result.task) : [];
        throw new Error([result.message, ...output].join('\n'));
      }
      times = result.times;
      await sleep(POLL_MS, undefined, { signal: options.signal });
    }
  } finally {
    display.clear();
  }
}

async function statesOf(engine: Engine, names: readonly string[]): Promise<ServiceStates> {
  if (names.length === 0) return new Map();
  const all = await engine.get<ServiceJson[]>('/services?status=true', { name: names });
  // The API's `name` filter also matches prefixes, so keep only exact matches.
  const services = all.filter(({ Spec }) => names.includes(Spec.Name));
  const gone = names.find((name) => !services.some(({ Spec }) => Spec.Name === name));
  if (gone !== undefined)
    throw new Error(`service ${gone} was removed while waiting for its tasks`);
  const tasks = await engine.get<TaskJson[]>('/tasks', {
    service: services.map(({ ID }) => ID),
    '_up-to-date': ['true'],
  });
  return new Map(services.map((service) => [service.Spec.Name, serviceState(service, tasks)]));
}

/** Calls `run` with a signal that the first Ctrl-C aborts. A second Ctrl-C terminates the process. */
export async function interruptible<T>(run: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const stop = new AbortController();
  const abort = () => stop.abort();
  process.once('SIGINT', abort);
  process.once('SIGTERM', abort);
  try {
    return await run(stop.signal);
  } catch (error) {
    if (!stop.signal.aborted) throw error;
    process.exitCode = 130;
    throw new Error(
      'interrupted: completed steps were not rolled back. Run the same command again to resume',
      {
        cause: error,
      },
    );
  } finally {
    process.off('SIGINT', abort);
    process.off('SIGTERM', abort);
  }
}
