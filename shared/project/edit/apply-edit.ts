import type { ReleaseJson } from '../../docker/api/release.ts';
import { ShoalError } from '../../errors.ts';
import { inDependencyOrder } from '../deploy/order.ts';
import { applyStep, type ClusterApi } from '../plan/apply.ts';
import { checkSteps } from '../plan/check-steps.ts';
import type { Step } from '../plan/plan.ts';
import { changesService, checkRelease, submitRelease } from '../plan/release.ts';
import { changeLocation } from '../stack/volume-locations.ts';
import type { EditPlan } from './planner.ts';

const isService = ({ kind }: Step) => kind === 'create' || kind === 'update';

function orderedSteps({ steps, needs }: EditPlan): Step[] {
  return [
    ...steps.filter((step) => !isService(step)),
    ...inDependencyOrder(steps.filter(isService), needs),
  ];
}

/** Returns a message for each step that the managers would reject. */
export async function editRefusals(api: ClusterApi, plan: EditPlan): Promise<readonly string[]> {
  const { stack, steps, services, hasReleases, ownVolumes } = plan;
  const refusals = await checkSteps(api, orderedSteps(plan));
  if (refusals.length > 0 || !hasReleases)
    return refusals.map(({ step, message }) => `${step.name}: ${message}`);
  const fields = ownVolumes && { ownVolumes, allowDestructive: false };
  return (await checkRelease(api, stack, { steps, services, plan: fields })).refusals;
}

/**
 * Checks all steps of a plan, creates the objects that the services need, and submits the release. Calls `onStep` before
 * each step. Returns undefined if no release was recorded.
 */
export async function applyEdit(
  api: ClusterApi,
  plan: EditPlan,
  onStep: (step: Step) => void = () => undefined,
): Promise<ReleaseJson | undefined> {
  const { stack, steps, services, needs, source, adoptions, hasReleases, ownVolumes } = plan;
  const refusals = await editRefusals(api, plan);
  if (refusals.length > 0) throw new ShoalError('failed-precondition', refusals.join('\n'));
  const run = async (some: readonly Step[]) => {
    for (const step of some) {
      onStep(step);
      await applyStep(api, step, false);
    }
  };
  await run(steps.filter((step) => !changesService(step)));
  for (const { volume, nodeId } of adoptions)
    await changeLocation(api, volume, { Action: 'restored', Node: nodeId });
  const changes = orderedSteps(plan).filter(changesService);
  if (!hasReleases) {
    await run(changes);
    return undefined;
  }
  if (changes[0] !== undefined) onStep(changes[0]);
  const fields = ownVolumes && { ownVolumes, allowDestructive: false };
  return (await submitRelease(api, stack, { steps, services, needs, source, plan: fields }))
    .Release;
}
