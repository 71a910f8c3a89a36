import { applyStep } from '../../shared/compose/apply.ts';
import type { Step } from '../../shared/compose/plan.ts';
import type { Need } from '../../shared/compose/stack.ts';
import { messageOf } from '../../shared/errors.ts';
import type { Engine } from '../engine/io/engine.ts';
import { printLine, warn } from '../output/io/output.ts';
import { type WatchOptions, watchServices } from '../service/io/service-watch.ts';
import { removeUnused } from './file-versions.ts';
import { uploadBlobs } from './shipments.ts';
import type { StackChange } from './stack-change.ts';

export type DeployOptions = Omit<WatchOptions, 'updated'> & Readonly<{ detach: boolean }>;

export const STEP_LABELS: Readonly<Record<Step['kind'], readonly [will: string, doing: string]>> = {
  'create-network': ['create network', 'Creating network'],
  'create-secret': ['create secret', 'Creating secret'],
  'create-config': ['create config', 'Creating config'],
  'create-volume': ['create volume', 'Creating volume'],
  'expand-volume': ['expand volume', 'Expanding volume'],
  create: ['create service', 'Creating service'],
  update: ['update service', 'Updating service'],
  remove: ['remove service', 'Removing service'],
};

/**
 * Applies the steps of a stack change, deploying each service after its dependencies. Then waits until all services are
 * running, and removes outdated secrets and configs. An interrupted deployment is not rolled back, and the next
 * deployment resumes it.
 */
export async function deploy(
  engine: Engine,
  { steps, needs, services, outdated, storage }: StackChange,
  { detach, ...options }: DeployOptions,
): Promise<void> {
  const updated = new Set(steps.filter(({ kind }) => kind === 'update').map(({ name }) => name));
  const watch = { ...options, updated };
  const run = async (step: Step) => {
    watch.signal.throwIfAborted();
    printLine(`${STEP_LABELS[step.kind][1]} ${step.name}`);
    try {
      const response = await applyStep(engine, step, false);
      // Print only image warnings. Warnings about the Compose file were printed before the deployment.
      for (const warning of response?.Warnings ?? [])
        if (warning.startsWith('image ')) warn(warning);
    } catch (error) {
      throw new Error(`cannot ${STEP_LABELS[step.kind][0]} ${step.name}: ${messageOf(error)}`, {
        cause: error,
      });
    }
  };
  const isService = ({ kind }: Step) => kind === 'create' || kind === 'update';
  if (steps.length > 0) for (const line of storage.summary) printLine(line);
  for (const step of steps.filter((each) => !isService(each))) await run(step);
  await uploadBlobs(engine, storage.shipments);

  let waiting = steps.filter(isService);
  while (waiting.length > 0) {
    const open = new Set(waiting.map(({ name }) => name));
    const needsOf = ({ name }: Step) => needs.filter(({ service }) => service === name);
    // Consider the services whose dependencies have all been created or updated.
    const next = waiting.filter((step) => needsOf(step).every(({ on }) => !open.has(on)));
    const ready = await firstReady(engine, next, needsOf, watch);
    for (const step of ready) await run(step);
    waiting = waiting.filter((step) => !ready.includes(step));
  }
  if (detach) return;
  await watchServices(engine, services, watch, (states) =>
    [...states.values()].every(({ reached }) => reached.healthy),
  );
  for (const { kind, objects } of outdated) await removeUnused(engine, kind, objects);
}

/** Waits until the dependencies of at least one step are satisfied, and returns all such steps. */
async function firstReady(
  engine: Engine,
  steps: readonly Step[],
  needsOf: (step: Step) => readonly Need[],
  watch: WatchOptions,
): Promise<readonly Step[]> {
  const free = steps.filter((step) => needsOf(step).length === 0);
  if (free.length > 0) return free;
  let ready: readonly Step[] = [];
  const names = [...new Set(steps.flatMap(needsOf).map(({ on }) => on))];
  await watchServices(engine, names, watch, (states) => {
    ready = steps.filter((step) =>
      needsOf(step).every(({ on, until }) => states.get(on)?.reached[until] === true),
    );
    return ready.length > 0;
  });
  return ready;
}
