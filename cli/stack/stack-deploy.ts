import { applyStep } from '../../shared/compose/apply.ts';
import { checkSteps } from '../../shared/compose/check-steps.ts';
import type { Step } from '../../shared/compose/plan.ts';
import type { Need } from '../../shared/compose/stack.ts';
import { messageOf } from '../../shared/errors.ts';
import type { Engine } from '../engine/io/engine.ts';
import { printLine, warn } from '../output/io/output.ts';
import { type WatchOptions, watchServices } from '../service/io/service-watch.ts';
import type { ServiceState } from '../service/service-state.ts';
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
  const ordered = steps.filter((step) => !isService(step));
  for (let waiting = steps.filter(isService); waiting.length > 0; ) {
    const next = unblocked(waiting, needs);
    ordered.push(...next);
    waiting = waiting.filter((step) => !next.includes(step));
  }
  const refusals = await checkSteps(engine, ordered);
  return refusals.map(
    ({ step, message }) => `cannot ${STEP_LABELS[step.kind][0]} ${step.name}: ${message}`,
  );
}

/** Returns the waiting steps whose dependencies have all been created or updated. */
function unblocked(waiting: readonly Step[], needs: readonly Need[]): Step[] {
  const open = new Set(waiting.map(({ name }) => name));
  const blocked = new Set(needs.filter(({ on }) => open.has(on)).map(({ service }) => service));
  return waiting.filter(({ name }) => !blocked.has(name));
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
  const required = new Set(needs.filter(({ isOptional }) => !isOptional).map(({ on }) => on));
  const optional = new Set(needs.map(({ on }) => on).filter((name) => !required.has(name)));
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
    const needsOf = ({ name }: Step) => needs.filter(({ service }) => service === name);
    const ready = await firstReady(engine, unblocked(waiting, needs), needsOf, watch);
    for (const step of ready) await run(step);
    waiting = waiting.filter((step) => !ready.includes(step));
  }
  if (detach) return;
  let unready: readonly ServiceState[] = [];
  await watchServices(engine, services, watch, (states) => {
    unready = [...states.values()].filter((each) => !(each.reached.healthy && each.isListening));
    return unready.every(
      ({ name, failure, isRepeating }) => isRepeating || (optional.has(name) && failure),
    );
  });
  for (const { name, failure } of unready) {
    warn(
      failure === undefined
        ? `${name} exited with status 0 and will be restarted: to run it once, set restart: "no"`
        : `${name}, which no service requires: ${failure}`,
    );
  }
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
      needsOf(step).every(({ on, until, isOptional }) => {
        const state = states.get(on);
        return state?.reached[until] === true || (isOptional && state?.failure !== undefined);
      }),
    );
    return ready.length > 0;
  });
  return ready;
}
