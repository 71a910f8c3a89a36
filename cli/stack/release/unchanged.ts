import type { Need } from '../../../shared/project/compose/stack.ts';
import type { Step } from '../../../shared/project/steps/steps.ts';
import {
  dependenciesOf,
  isSettled,
  optionalServices,
  satisfied,
  unblocked,
  unreadyWarnings,
} from '../../../shared/project/wait/order.ts';
import type { ServiceStates } from '../../../shared/project/wait/service-state.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { warn } from '../../output/io/output.ts';
import { type WatchOptions, watchServices } from '../../service/io/service-watch.ts';
import type { DeployOptions } from '../options.ts';
import type { StackChange } from '../plan/change.ts';
import { runStep } from '../steps.ts';

/**
 * Finishes a deployment that changes no spec, for which the managers record no release. Runs jobs and stopped services
 * again after their dependencies, and then waits until all services are ready.
 */
export async function finishUnchanged(
  engine: Engine,
  { steps, needs, services }: StackChange,
  { detach, withinMs, signal }: DeployOptions,
): Promise<void> {
  let waiting = steps.filter(({ kind }) => kind === 'update');
  const updated = new Set(waiting.map(({ name }) => name));
  const optional = optionalServices(needs);
  const watch = { withinMs, signal, updated, optional };
  while (waiting.length > 0) {
    const ready = await firstReady(engine, unblocked(waiting, needs), needs, watch);
    for (const step of ready) await runStep(engine, step, signal);
    waiting = waiting.filter((step) => !ready.includes(step));
  }
  if (detach) return;
  const states = await watchServices(engine, services, watch, (all) => isSettled(all, optional));
  for (const warning of unreadyWarnings(states)) warn(warning);
}

/** Waits until the dependencies of at least one step are satisfied, and returns all such steps. */
async function firstReady(
  engine: Engine,
  steps: readonly Step[],
  needs: readonly Need[],
  watch: WatchOptions,
): Promise<readonly Step[]> {
  const free = satisfied(steps, needs, new Map());
  if (free.length > 0) return free;
  const isOver = (states: ServiceStates) => satisfied(steps, needs, states).length > 0;
  const states = await watchServices(engine, dependenciesOf(steps, needs), watch, isOver);
  return satisfied(steps, needs, states);
}
