// Plans the release of a deployment from the changes that the client has computed.

import type { ReleaseAction } from '../../../shared/docker/api/release.ts';
import type { Release, Service, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Deployment, ServiceChange } from '../../../shared/gen/shoal/v1/releases.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { inDependencyOrder } from '../../../shared/project/wait/order.ts';
import { blockingNode } from '../../../shared/version-gates/support.ts';
import { invalid, notFound, precondition } from '../../model/errors.ts';
import { isRecreation, isRunning, stateOf } from '../../model/services/releases.ts';
import type { ReadView } from '../../store/types.ts';
import type { Actor, Draft } from './changes.ts';
import {
  foreignVolumeWarnings,
  oldClientRefusals,
  previewRefusals,
  recoveryRefusals,
  secondServerRefusals,
  secondStackRefusals,
  startFirstWarnings,
  writerRefusals,
} from './data-checks.ts';
import { groupRenameRefusals } from './group-renames.ts';
import {
  declaredSpec,
  isEquivalent,
  isUpdating,
  servicesOf,
  specOf,
  specsOf,
  storedReleases,
} from './history.ts';
import { skippedResults } from './input-results.ts';
import { withMigrationHolds } from './migration-holds.ts';
import { observe } from './observe.ts';
import { withRunnableUndo } from './pending-steps.ts';
import {
  checkRefusals,
  type Entry,
  isUnscheduledJob,
  keptEntry,
  type Plan,
  type Refusal,
  rehearse,
  withDeferredRemovals,
} from './plan.ts';
import { needsOf } from './step.ts';
import { storedVerdict } from './verdict.ts';

const MAX_CHANGES = 5000;
const MAX_NAMES_LENGTH = 65_536;
const ACTIONS = ['create', 'update', 'remove'];
const CONDITIONS = ['started', 'healthy', 'completed'];

/** The stack to which a deployment applies. `newest` is its newest release so far. */
export type StackFacts = Readonly<{
  stack: string;
  newest: Release | undefined;
  isTemporary: boolean;
  /** Whether the release is refused if it stops several members of an availability group together. */
  protectsGroups: boolean;
}>;

/** Validates and authorizes all changes on the draft. */
export async function planDeployment(
  draft: Draft,
  actor: Actor,
  deployment: Deployment,
  facts: StackFacts,
): Promise<Plan> {
  const { ownVolumes, isEdit } = deployment;
  const wanted = entriesOf(draft.store, deployment, facts);
  const atomic = deployment.atomic ?? isAtomicByDefault(draft.store, wanted, facts);
  const dataErrors = dataRefusals(draft.store, wanted, deployment, facts);
  const foreign = foreignVolumeWarnings(draft.store, facts.stack, wanted, deployment);
  const planned = atomic ? withDeferredRemovals(wanted) : wanted;
  const { entries, refusals } = await rehearse(draft, actor, planned, false);
  checkRefusals(refusals);
  checkRefusals(dataErrors);
  const undoable = entries.map((entry) => withRunnableUndo(draft.store, actor, entry));
  const warnings = [...foreign, ...startFirstWarnings(draft.store, entries)];
  const envFiles = isEdit ? facts.newest?.envFiles : deployment.envFiles;
  const inputs = skippedResults(deployment.skipped);
  const verdict =
    inputs.length > 0 ? storedVerdict({ inputs, addresses: [], omitted: 0 }) : undefined;
  const needs = withMigrationHolds(draft.store, entries, deployment.needs);
  const appliesValues = (isEdit && deployment.appliesValues) || undefined;
  const origin = { ownVolumes, isEdit, appliesValues, envFiles, verdict };
  return { kind: 'deploy', entries: undoable, needs, atomic, warnings, ...origin };
}

/**
 * Reports whether a stack has a working version to return to. Without one, an undo would only delete the containers and
 * the logs that explain the failure.
 */
function isAtomicByDefault(
  view: ReadView,
  entries: readonly Entry[],
  { stack, newest }: StackFacts,
): boolean {
  if (blockingNode(view.all('node'), 'default-rollback') !== undefined) return false;
  if (newest && ((isRunning(newest) && newest.atomic) || lastDeployment(view, stack))) return true;
  return entries.some(
    ({ action, live }) =>
      action !== 'keep' && live && observe(view, { serviceId: live.id })?.reached.healthy,
  );
}

/** Returns the newest successful release that has services. */
function lastDeployment(view: ReadView, stack: string): Release | undefined {
  return storedReleases(view, stack).find(
    (one) => stateOf(one) === 'deployed' && specsOf(view, one).size > 0,
  );
}

/** Returns the changes that would give a service the data of another one, take its own data away, or stop its group. */
export function dataRefusals(
  view: ReadView,
  entries: readonly Entry[],
  deployment: Deployment,
  { stack, isTemporary, protectsGroups }: StackFacts,
): Refusal[] {
  const ofPreview = isTemporary ? previewRefusals(view, stack, entries) : [];
  const refusals = [
    ...writerRefusals(view, entries, deployment.watched),
    ...oldClientRefusals(entries),
    ...recoveryRefusals(view, entries),
    ...(ofPreview.length > 0 ? ofPreview : secondStackRefusals(view, stack, entries, deployment)),
    ...(protectsGroups ? groupRenameRefusals(entries) : []),
  ];
  return [...refusals, ...secondServerRefusals(view, entries, refusals)];
}

/** Returns the entries of a deployment, with the specs as the client has sent them. */
export function entriesOf(
  view: ReadView,
  deployment: Deployment,
  { stack, newest }: StackFacts,
): Entry[] {
  const { changes, needs } = deployment;
  const live = servicesOf(view, stack);
  checkDeployment(stack, deployment, live);
  const others = changes.filter(({ action }) => action !== 'remove');
  const sorted = inDependencyOrder(others, needsOf(deployment));
  if (sorted.length < others.length) throw invalid('the dependencies form a cycle');
  const ordered = [...changes.filter(({ action }) => action === 'remove'), ...sorted];
  const changed = new Map(ordered.map((change) => [change.name, change]));
  const watched = new Set([...deployment.watched, ...others.map(({ name }) => name)]);
  const awaited = new Set(needs.filter(({ until }) => until === 'completed').map(({ on }) => on));
  // An undo also creates the services again that a superseded release has removed.
  const removed = (newest?.services ?? [])
    .map(({ name }) => name)
    .filter((name) => !live.has(name) && undoSpecOf(view, name, undefined, newest) !== undefined);
  // A conversion restarts services without changing them, and a release without changes only checks its services.
  const hasBystanders = newest && changes.length > 0 && deployment.conversions.length === 0;
  const last = hasBystanders ? lastDeployment(view, stack) : undefined;
  const proven = last ? specsOf(view, last) : new Map<string, ServiceSpec>();
  return [...new Set([...changed.keys(), ...live.keys(), ...removed])].map((name): Entry => {
    const kept = keptEntry(name, live.get(name), newest);
    const { action = 'keep', spec = action === 'keep' ? kept.spec : undefined } =
      changed.get(name) ?? {};
    const isListed = watched.has(name) && action !== 'remove';
    const runsOnce = isListed ? awaited.has(name) || isUnscheduledJob(spec) : kept.runsOnce;
    // An unchanged service is watched only while no release has shown that its spec works.
    const isBystander =
      action === 'keep' &&
      !runsOnce &&
      !isUpdating(kept.live) &&
      isEquivalent(proven.get(name), spec);
    const isWatched = isListed && !isBystander;
    const undoSpec = undoSpecOf(view, name, kept.live, newest);
    return { ...kept, action: action as ReleaseAction, spec, undoSpec, isWatched, runsOnce };
  });
}

function checkDeployment(
  stack: string,
  { changes, watched, needs, ownVolumes, envFiles, skipped }: Deployment,
  live: ReadonlyMap<string, Service>,
): void {
  if (changes.length > MAX_CHANGES)
    throw invalid(`a release cannot have more than ${MAX_CHANGES} changes`);
  if ([...ownVolumes, ...(envFiles?.names ?? [])].join().length > MAX_NAMES_LENGTH)
    throw invalid(`the names of the volumes and env files exceed ${MAX_NAMES_LENGTH} characters`);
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
  const named = [...watched, ...needs.map(({ on }) => on), ...skipped.map((one) => one.service)];
  const missing = named.find((name) => !after.has(name));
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
  if (newest === undefined || entry === undefined || stateOf(newest) === 'deployed') return current;
  const earlier = specOf(view, entry.undoSpecId);
  const isUnfinished = isRunning(newest)
    ? newest.atomic || (earlier !== undefined && live !== undefined)
    : isUpdating(live);
  const isPending = entry.action !== 'keep' && entry.applied === 0;
  // A change that was never applied has left the spec of the release before it, which can be unfinished too.
  const leftId = isPending ? entry.baseSpecId : entry.specId;
  const isAwaitingCreation = isPending && isRecreation(entry);
  const isFromRelease = isEquivalent(
    current,
    isAwaitingCreation ? undefined : specOf(view, leftId),
  );
  return isUnfinished && isFromRelease && !isEquivalent(current, earlier) ? earlier : current;
}
