import { sameValue } from '../model/equal.ts';
import { type Feature, gatedFeatures, type Subjects, VERSION_GATES } from './table.ts';

/** Returns the features that an object uses. */
export function usedFeatures<K extends keyof Subjects>(
  kind: K,
  subject: Subjects[K] | undefined,
): Feature[] {
  return gatedFeatures().filter((feature) => settingsOf(feature, kind, subject));
}

/** Returns the features that a write turns on or reconfigures. `before` is undefined for a new object. */
export function changedFeatures<K extends keyof Subjects>(
  kind: K,
  after: Subjects[K] | undefined,
  before: Subjects[K] | undefined,
): Feature[] {
  return usedFeatures(kind, after).filter(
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
