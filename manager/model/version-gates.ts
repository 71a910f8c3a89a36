import type { Node } from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { isOpen } from '../../shared/maintenance/plan.ts';
import { CURRENT_FORMAT, formatFeature } from '../../shared/migrations/format.ts';
import { involvesReplication, isOpenPhase } from '../../shared/model/volume/replacement.ts';
import { blockingNode, supports, unsupportedMessage } from '../../shared/version-gates/support.ts';
import { type Feature, type Subjects, VERSION_GATES } from '../../shared/version-gates/table.ts';
import { changedFeatures, usedFeatures } from '../../shared/version-gates/usage.ts';
import { requireAction } from '../store/tables.ts';
import type { ReadView } from '../store/types.ts';
import { precondition } from './errors.ts';

/** The gate of the current data format. It stays in the table until a newer format replaces it. */
export const FORMAT_FEATURE: Feature = formatFeature(CURRENT_FORMAT);

/** Throws ShoalError `failed-precondition` if a node has to be upgraded before the cluster can use the feature. */
export function checkFeature(view: Pick<ReadView, 'all'>, feature: Feature): void {
  const node = blockingNode(view.all('node'), feature);
  if (node !== undefined) throw precondition(unsupportedMessage(node, feature));
}

/**
 * Returns a manager of version 0.1.0 that lacks the `alert` table, and would fail to restore a snapshot with a problem.
 * A manager that has not reported its version yet does not count, so that it ends no problem.
 */
export function managerWithoutAlerts(view: ReadView): Node | undefined {
  const managers = [
    ...view.byKey('node', 'role', 'manager'),
    ...view.byKey('node', 'raft', 'member'),
  ];
  return blockingNode(
    managers.filter(({ description }) => description !== undefined),
    'event-sinks',
  );
}

/**
 * Checks the features that a write turns on or reconfigures, and returns the actions that must start its Raft entry.
 * `before` is undefined for a new object.
 */
export function checkVersionGates<K extends keyof Subjects>(
  view: ReadView,
  kind: K,
  after: Subjects[K],
  before?: Subjects[K],
  used = usedFeatures(kind, after),
): StoreAction[] {
  for (const feature of changedFeatures(kind, after, before, used)) checkFeature(view, feature);
  return featuresRequiredInLog(used).map(requireAction);
}

/** Returns the features that a manager needs in order to apply a Raft entry with an object that uses these features. */
export function featuresRequiredInLog(used: readonly Feature[]): Feature[] {
  return used.filter((feature) => VERSION_GATES[feature].requiredInLog);
}

/**
 * Returns the first feature that the cluster uses and that a node does not support, if there is one. `announced` lists
 * the feature names that the node reports.
 */
export function unsupportedFeatureInUse(
  view: ReadView,
  announced: readonly string[],
): Feature | undefined {
  return featuresInUse(view).find((feature) => !supports(announced, feature));
}

function* featuresInUse(view: ReadView): Generator<Feature, void, void> {
  for (const user of view.all('user')) yield* usedFeatures('user', user);
  for (const { spec } of view.all('network')) yield* usedFeatures('network', spec);
  for (const { spec } of view.all('service')) yield* usedFeatures('service', spec);
  for (const { spec } of view.all('secret')) yield* usedFeatures('secret', spec);
  for (const { spec } of view.all('config')) yield* usedFeatures('config', spec);
  if (view.count('certificate') + view.count('issuer') > 0) yield 'route-certificates';
  if (view.count('volume') + view.count('claim') > 0) yield 'cluster-volumes';
  for (const { spec } of view.all('volume')) yield* usedFeatures('volume', spec);
  if (view.count('location') > 0) yield 'volume-copies';
  if (view.countByKey('task', 'kind', 'one-off') > 0) yield 'one-off-tasks';
  if (view.count('release') > 0) yield 'stack-releases';
  if (view.count('gitSource') > 0) yield 'git-sources';
  if (view.cluster()?.recovery?.isFinished === false) yield 'recovery';
  for (const replacement of view.cluster()?.volumeReplacements ?? [])
    if (isOpenPhase(replacement.phase))
      yield involvesReplication(replacement) ? 'volume-conversion' : 'volume-replacement';
  const { plan, window } = view.cluster()?.maintenance ?? {};
  if (window !== undefined || isOpen(plan)) yield 'maintenance';
  yield* usedFeatures('cluster', view.cluster()?.spec);
}
