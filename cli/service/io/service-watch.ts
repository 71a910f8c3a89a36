import type { ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import { stateOfJson } from '../../../shared/project/wait/json-state.ts';
import { monitor, type Observations } from '../../../shared/project/wait/monitor.ts';
import { isOpen, type ServiceStates } from '../../../shared/project/wait/service-state.ts';
import {
  beginWait,
  checkWait,
  type WaitFailure,
  type WaitRules,
} from '../../../shared/project/wait/wait.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { follow } from '../../follow/io/follow.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { isProven } from '../proven-version.ts';
import { ProgressDisplay } from './progress-display.ts';
import { lastOutput } from './service-logs.ts';

export type WatchOptions = WaitRules &
  Readonly<{
    signal: AbortSignal;
    /** If true, the tasks of all specs count, and an update in progress is neither awaited nor a failure. */
    ignoresUpdates?: boolean;
    /** The result of `provenServices`. */
    proven?: ReadonlySet<string>;
  }>;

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
  const subject = names.length === 1 ? `service ${names[0]}` : 'the services';
  let times = beginWait(performance.now());
  let observed: Observations = new Map();
  const deadlineMs = () => times.sinceMs + options.withinMs;
  const operation = { subject, check: 'shoal service ls', signal: options.signal, deadlineMs };
  const outcome = await follow<ServiceStates | WaitFailure>(operation, async (show) => {
    const found = await statesOf(engine, names, options);
    const now = { monotonicMs: performance.now(), wallMs: Date.now() };
    const { states, observations } = monitor(found, observed, now);
    observed = observations;
    const result = checkWait(states, isOver(states), options, times, now.monotonicMs);
    if (result.kind === 'over') return states;
    const all = [...states.values()];
    const lines = all.map((state) => ({ ...state, isAwaited: isOpen(state) }));
    show(display.update(all.filter(isOpen), lines));
    if (result.kind === 'failed') return result;
    times = result.times;
    return undefined;
  });
  if (!('kind' in outcome)) return outcome;
  const output = outcome.task ? await lastOutput(engine, outcome.task) : [];
  throw new Error([outcome.message, ...output].join('\n'));
}

/** Returns those of the services whose new tasks need no monitor period. */
export async function provenServices(
  engine: Engine,
  names: readonly string[],
): Promise<Set<string>> {
  const states = await repeat(() => statesOf(engine, names, {}), { signal: engine.signal });
  return new Set(names.filter((name) => isProven(states.get(name), Date.now())));
}

async function statesOf(
  engine: Engine,
  names: readonly string[],
  { ignoresUpdates, proven }: Pick<WatchOptions, 'ignoresUpdates' | 'proven'>,
): Promise<ServiceStates> {
  if (names.length === 0) return new Map();
  const reads = [
    engine.get<ServiceJson[]>('/services?status=true', { name: names }),
    engine.get<TaskJson[]>('/tasks', {
      service: names,
      ...(!ignoresUpdates && { '_up-to-date': ['true'] }),
    }),
  ] as const;
  // The second read fails for a removed service, which the first one explains.
  await Promise.allSettled(reads);
  const all = await reads[0];
  // The API's `name` filter also matches prefixes, so keep only exact matches.
  const services = all.filter(({ Spec }) => names.includes(Spec.Name));
  const gone = names.find((name) => !services.some(({ Spec }) => Spec.Name === name));
  if (gone !== undefined)
    throw new Error(`service ${gone} was removed while waiting for its tasks`);
  const tasks = await reads[1];
  const stateOf = (service: ServiceJson) =>
    stateOfJson(
      ignoresUpdates ? { ...service, UpdateStatus: {} } : service,
      tasks,
      proven?.has(service.Spec.Name),
    );
  return new Map(services.map((service) => [service.Spec.Name, stateOf(service)]));
}
