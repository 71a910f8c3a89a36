// Plans the release of a deployment from the changes that the client has computed.

import { inDependencyOrder } from '../../../shared/deploy/order.ts';
import type { Release, Service, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Deployment, ServiceChange } from '../../../shared/gen/shoal/v1/releases.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { invalid, notFound, precondition } from '../../model/errors.ts';
import { runnableVersion } from '../../model/pre-start.ts';
import { isRunning } from '../../model/releases.ts';
import type { ReadView } from '../../store/types.ts';
import type { Actor, Draft } from './changes.ts';
import { declaredSpec, isEquivalent, servicesOf, specOf } from './history.ts';
import {
  checkRefusals,
  type Entry,
  isUnscheduledJob,
  keptEntry,
  type Plan,
  rehearse,
  withDeferredRemovals,
} from './plan.ts';
import { needsOf } from './step.ts';

const MAX_CHANGES = 5000;
const ACTIONS = ['create', 'update', 'remove'];
const CONDITIONS = ['started', 'healthy', 'completed'];

/** Validates and authorizes all changes on the draft. `newest` is the stack's newest release so far. */
export async function planDeployment(
  draft: Draft,
  actor: Actor,
  stack: string,
  deployment: Deployment,
  newest: Release | undefined,
): Promise<Plan> {
  const { changes, needs, atomic } = deployment;
  const live = servicesOf(draft.store, stack);
  checkDeployment(stack, deployment, live);
  const others = changes.filter(({ action }) => action !== 'remove');
  const sorted = inDependencyOrder(others, needsOf(deployment));
  if (sorted.length < others.length) throw invalid('the dependencies form a cycle');
  const ordered = [...changes.filter(({ action }) => action === 'remove'), ...sorted];
  const changed = new Map(ordered.map((change) => [change.name, change]));
  const watched = new Set([...deployment.watched, ...others.map(({ name }) => name)]);
  const awaited = new Set(needs.filter(({ until }) => until === 'completed').map(({ on }) => on));
  const wanted = [...new Set([...changed.keys(), ...live.keys()])].map((name): Entry => {
    const kept = keptEntry(name, live.get(name), newest);
    const { action = 'keep', spec = action === 'keep' ? kept.spec : undefined } =
      changed.get(name) ?? {};
    const isWatched = watched.has(name) && action !== 'remove';
    const runsOnce = isWatched ? awaited.has(name) || isUnscheduledJob(spec) : kept.runsOnce;
    const earlier = undoSpecOf(draft.store, name, kept.live, newest);
    // An undo runs no `pre_start` steps, so it must not return to a spec that still needs them.
    const needsSteps = action !== 'keep' && kept.live?.preStart && isEquivalent(earlier, kept.spec);
    const undoSpec = needsSteps ? declaredSpec(kept.live && runnableVersion(kept.live)) : earlier;
    return { ...kept, action, spec, undoSpec, isWatched, runsOnce };
  });
  const planned = atomic ? withDeferredRemovals(wanted) : wanted;
  const { entries, refusals } = await rehearse(draft, actor, planned, false);
  checkRefusals(refusals);
  return { kind: 'deploy', entries, needs, atomic };
}

function checkDeployment(
  stack: string,
  { changes, watched, needs }: Deployment,
  live: ReadonlyMap<string, Service>,
): void {
  if (changes.length > MAX_CHANGES)
    throw invalid(`a release cannot have more than ${MAX_CHANGES} changes`);
  const after = new Set(live.keys());
  const seen = new Set<string>();
  for (const change of changes) {
    const { action, name } = change;
    checkChange(stack, change);
    if (seen.has(name)) throw invalid(`service ${name} has more than one change`);
    seen.add(name);
    if (action !== 'create' && !live.has(name)) throw notFound('service', name);
    if (action === 'create' && live.has(name))
      throw precondition(`service ${name} was created in the meantime: deploy again`);
    if (action === 'remove') after.delete(name);
    else after.add(name);
  }
  const missing = [...watched, ...needs.map(({ on }) => on)].find((name) => !after.has(name));
  if (missing !== undefined) throw notFound('service', missing);
  const unknown = needs.find(({ until }) => !CONDITIONS.includes(until));
  if (unknown !== undefined)
    throw invalid(`unknown condition "${unknown.until}": use ${CONDITIONS.join(', ')}`);
}

function checkChange(stack: string, { action, name, spec }: ServiceChange): void {
  if (!ACTIONS.includes(action))
    throw invalid(`unknown action "${action}": use ${ACTIONS.join(', ')}`);
  if (action === 'remove') {
    if (spec !== undefined) throw invalid(`the removal of service ${name} cannot have a spec`);
  } else if (name === '' || spec?.name !== name || spec.labels[STACK_LABEL] !== stack) {
    throw invalid(
      `the change of service "${name}" needs a spec with that name and the label ${STACK_LABEL}=${stack}`,
    );
  }
}

/**
 * Returns the spec that an undo restores. That is the current spec, unless the previous release put it there and did
 * not finish rolling it out. The undo then returns to the spec from before that release.
 */
function undoSpecOf(
  view: ReadView,
  name: string,
  live: Service | undefined,
  newest: Release | undefined,
): ServiceSpec | undefined {
  const current = declaredSpec(live);
  const entry = newest?.services.find((one) => one.name === name);
  if (newest === undefined || entry === undefined || newest.state === 'deployed') return current;
  const earlier = specOf(view, entry.undoSpecId);
  const isUpdating = live?.updateStatus?.state.endsWith('completed') === false;
  const isUnfinished = isRunning(newest)
    ? newest.atomic || (earlier !== undefined && live !== undefined)
    : isUpdating;
  const isFromRelease = isEquivalent(current, specOf(view, entry.specId));
  return isUnfinished && isFromRelease && !isEquivalent(current, earlier) ? earlier : current;
}
