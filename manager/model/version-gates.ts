import type { ShoalError } from '../../shared/errors.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { PLACE_VOLUME_LABEL } from '../../shared/labels/names.ts';
import { CURRENT_FORMAT, formatFeature } from '../../shared/migrations/format.ts';
import { blockingNode, supports, unsupportedMessage } from '../../shared/version-gates/support.ts';
import {
  type Feature,
  gatedFeatures,
  type Subjects,
  VERSION_GATES,
} from '../../shared/version-gates/table.ts';
import { changedFeatures, usedFeatures } from '../../shared/version-gates/usage.ts';
import { requireAction } from '../store/tables.ts';
import type { ReadView } from '../store/types.ts';
import { precondition } from './errors.ts';

/** The gate of the current data format. It stays in the table until a release has a newer format. */
export const FORMAT_FEATURE: Feature = formatFeature(CURRENT_FORMAT);

/** Throws ShoalError `failed-precondition` if a node has to be upgraded before the cluster can use the feature. */
export function checkFeature(view: Pick<ReadView, 'all'>, feature: Feature): void {
  const node = blockingNode(view.all('node'), feature);
  if (node !== undefined) throw precondition(unsupportedMessage(node, feature));
}

/** Returns why the node of a host path cannot be chosen yet. Before format 3, that node follows from the tasks. */
export function hostPathRefusal(
  view: Pick<ReadView, 'format'>,
  subject: string,
): ShoalError | undefined {
  if (view.format >= 3) return undefined;
  return precondition(
    `cannot change the node of ${subject} before all managers are upgraded: finish the upgrade, or first let the service fail over with the label ${PLACE_VOLUME_LABEL}=prefer`,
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
): StoreAction[] {
  // An older manager cannot apply an entry that requires a feature, even if the feature's settings are unchanged.
  const required = usedFeatures(kind, after).filter((one) => VERSION_GATES[one].requiredInLog);
  for (const feature of [...required, ...changedFeatures(kind, after, before)])
    checkFeature(view, feature);
  return required.map(requireAction);
}

/**
 * Returns the first feature that the cluster uses and that a node in this role needs but does not support, if there is
 * one. `announced` lists the feature names that the node reports.
 */
export function unsupportedFeatureInUse(
  view: ReadView,
  announced: readonly string[],
  role: 'manager' | 'worker' = 'manager',
): Feature | undefined {
  const missing = gatedFeatures().filter(
    (one) =>
      !supports(announced, one) && (role === 'manager' || VERSION_GATES[one].requiresAllNodes),
  );
  if (missing.length === 0) return undefined;
  return featuresInUse(view).find((feature) => missing.includes(feature));
}

function* featuresInUse(view: ReadView): Generator<Feature, void, void> {
  yield* gatedFeatures().filter((one) => one === formatFeature(view.format));
  for (const { spec } of view.all('network')) yield* usedFeatures('network', spec);
  for (const { spec } of view.all('service')) yield* usedFeatures('service', spec);
  for (const { spec } of view.all('secret')) yield* usedFeatures('secret', spec);
  for (const { spec } of view.all('config')) yield* usedFeatures('config', spec);
  for (const { spec } of view.all('volume')) yield* usedFeatures('volume', spec);
  yield* usedFeatures('cluster', view.cluster()?.spec);
}
