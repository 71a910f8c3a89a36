import { applyStep } from '../../shared/compose/apply.ts';
import { checkSteps } from '../../shared/compose/check-steps.ts';
import type { Step } from '../../shared/compose/plan.ts';
import type { Need } from '../../shared/compose/stack.ts';
import {
  dependenciesOf,
  inDependencyOrder,
  isSettled,
  optionalServices,
  satisfied,
  unblocked,
  unreadyWarnings,
} from '../../shared/deploy/order.ts';
import type { ServiceStates } from '../../shared/deploy/service-state.ts';
import { messageOf } from '../../shared/errors.ts';
import type { Engine } from '../engine/io/engine.ts';
import { printLine, warn } from '../output/io/output.ts';
import { type WatchOptions, watchServices } from '../service/io/service-watch.ts';
import { changeLocation } from '../volume/io/locations.ts';
import { replaceVolumeSecrets } from '../volume/io/volume-update.ts';
import { removeUnused } from './file-versions.ts';
import { uploadBlobs } from './shipments.ts';
import type { StackChange } from './stack-change.ts';

export type DeployOptions = Omit<WatchOptions, 'updated' | 'optional'> &
  Readonly<{ detach: boolean }>;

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

const isService = ({ kind }: Step) => kind === 'create' || kind === 'update';

/** Returns a message for each step that the managers would reject. */
export async function refusalsOf(
  engine: Engine,
  { steps, needs }: Pick<StackChange, 'steps' | 'needs'>,
): Promise<string[]> {
  const ordered = [
    ...steps.filter((step) => !isService(step)),
    ...inDependencyOrder(steps.filter(isService), needs),
  ];
  const refusals = await checkSteps(engine, ordered);
  return refusals.map(
    ({ step, message }) => `cannot ${STEP_LABELS[step.kind][0]} ${step.name}: ${message}`,
  );
}

/**
 * Has the managers check all steps. Then applies the steps of a stack change, deploying each service after its dependencies. Then waits until all services are
 * running, and removes outdated secrets and configs. An interrupted deployment is not rolled back, and the next
 * deployment resumes it.
 */
export async function deploy(
  engine: Engine,
  { steps, needs, services, outdated, storage }: StackChange,
  { detach, ...options }: DeployOptions,
): Promise<void> {
  const updated = new Set(steps.filter(({ kind }) => kind === 'update').map(({ name }) => name));
  const refusals = await refusalsOf(engine, { steps, needs });
  if (refusals.length > 0) throw new Error([...refusals, 'Nothing was changed.'].join('\n'));
  const optional = optionalServices(needs);
  const watch = { ...options, updated, optional };
  const run = async (step: Step) => {
    watch.signal.throwIfAborted();
    printLine(`${STEP_LABELS[step.kind][1]} ${step.name}`);
    try {
      const response = await applyStep(engine, step, false);
      // Print only the warnings about images and proxies. Warnings about the Compose file were printed before the deployment.
      for (const warning of response?.Warnings ?? [])
        if (/^(image|proxy on) /.test(warning)) warn(warning);
    } catch (error) {
      throw new Error(`cannot ${STEP_LABELS[step.kind][0]} ${step.name}: ${messageOf(error)}`, {
        cause: error,
      });
    }
  };
  if (steps.length > 0) for (const line of storage.summary) printLine(line);
  for (const step of steps.filter((each) => !isService(each))) await run(step);
  for (const { kind, objects, current } of outdated) {
    if (kind === 'secret' && current !== undefined)
      await replaceVolumeSecrets(engine, new Set(objects.map(({ ID }) => ID)), current);
  }
  await uploadBlobs(engine, storage.shipments);
  for (const { volume, nodeId } of storage.adoptions)
    await changeLocation(engine, volume, { Action: 'restored', Node: nodeId });

  let waiting = steps.filter(isService);
  while (waiting.length > 0) {
    const ready = await firstReady(engine, unblocked(waiting, needs), needs, watch);
    for (const step of ready) await run(step);
    waiting = waiting.filter((step) => !ready.includes(step));
  }
  if (detach) return;
  const states = await watchServices(engine, services, watch, (all) => isSettled(all, optional));
  for (const warning of unreadyWarnings(states)) warn(warning);
  for (const { kind, objects } of outdated) await removeUnused(engine, kind, objects);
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
