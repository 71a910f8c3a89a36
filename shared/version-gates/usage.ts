import { sameValue } from '../model/equal.ts';
import { FEATURES, type Feature, type Subjects, VERSION_GATES } from './table.ts';

/** The features that each kind of object can use. */
const CANDIDATES = Map.groupBy(
  FEATURES.flatMap((feature) =>
    Object.keys(VERSION_GATES[feature].detect).map((kind) => ({ kind, feature })),
  ),
  ({ kind }) => kind,
);

/** Returns the features that an object uses. */
export function usedFeatures<K extends keyof Subjects>(
  kind: K,
  subject: Subjects[K] | undefined,
): Feature[] {
  return (CANDIDATES.get(kind) ?? [])
    .filter(({ feature }) => settingsOf(feature, kind, subject))
    .map(({ feature }) => feature);
}

/**
 * Returns the features that a write turns on or reconfigures. `before` is undefined for a new object. A caller that knows the
 * features of `after` passes them as `used`.
 */
export function changedFeatures<K extends keyof Subjects>(
  kind: K,
  after: Subjects[K] | undefined,
  before: Subjects[K] | undefined,
  used = usedFeatures(kind, after),
): Feature[] {
  return used.filter(
    (feature) => !sameValue(settingsOf(feature, kind, after), settingsOf(feature, kind, before)),
  );
}

function settingsOf<K extends keyof Subjects>(
  feature: Feature,
  kind: K,
  subject: Subjects[K] | undefined,
): unknown {
  return subject && VERSION_GATES[feature].detect[kind]?.(subject);
}
