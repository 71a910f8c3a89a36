import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { STACK_MEANING_LABEL } from '../../labels/names.ts';
import { hasComposeLifecycle, LIFECYCLE_LABELS } from '../../model/service/lifecycle.ts';

/**
 * Selects how the keys of one service are converted.
 *
 * - `compose` follows `docker compose up`, also at run time. Every new service is read with this meaning.
 * - `compose-0.3` follows `docker compose up` only as far as Shoal 0.3 did.
 * - `swarm` follows `docker stack deploy`.
 *
 * An existing service keeps its meaning for as long as a newer one would change its spec and the user has not accepted
 * the difference. A reader must therefore consult the meaning if it could change the spec of a service that is already
 * deployed. No list of such keys exists. The deployment converts the file with both meanings and compares the specs.
 */
export type Meaning = 'compose' | 'compose-0.3' | 'swarm';

/** Returns the meaning of a service, given its key in the Compose file. */
export type MeaningOf = (service: string) => Meaning;

export const ALL_COMPOSE: MeaningOf = () => 'compose';

/**
 * Returns the meaning with which a spec was converted. The labels are part of the spec, so a rollback restores them and
 * `docker stack deploy` removes them, together with the settings that they describe.
 */
export function meaningOfSpec(spec: ServiceSpecJson): Meaning {
  if (spec.Labels?.[STACK_MEANING_LABEL] !== 'compose') return 'swarm';
  return hasComposeLifecycle(spec.Labels) ? 'compose' : 'compose-0.3';
}

/** Returns the spec with the label that marks it as deployed by Shoal, with a Compose meaning or with the Swarm meaning. */
export function withMeaning(spec: ServiceSpecJson, meaning: Meaning): ServiceSpecJson {
  const value = meaning === 'swarm' ? meaning : 'compose';
  return { ...spec, Labels: { ...spec.Labels, [STACK_MEANING_LABEL]: value } };
}

/** Returns the meanings of the deployed services of a stack. A service that is not deployed has the Compose meaning. */
export function deployedMeanings(live: readonly ServiceSpecJson[], stack: string): MeaningOf {
  const meanings = new Map(live.map((spec) => [spec.Name, meaningOfSpec(spec)]));
  return (service) => meanings.get(`${stack}_${service}`) ?? 'compose';
}

/**
 * Returns the newest meanings with which specs can be written to a file and read back unchanged. `specs` can contain
 * several versions of a service, whose files then show every difference between them.
 */
export function writableMeanings(specs: readonly ServiceSpecJson[], stack: string): MeaningOf {
  const older = new Set(
    specs.filter((spec) => !hasComposeLifecycle(spec.Labels)).map(({ Name }) => Name),
  );
  return (service) =>
    stack === '' || older.has(`${stack}_${service}`) ? 'compose-0.3' : 'compose';
}

/** Returns the spec without the labels that the meaning `compose` adds. */
export function withoutLifecycle(spec: ServiceSpecJson): ServiceSpecJson {
  const others = Object.entries(spec.Labels ?? {}).filter(
    ([label]) => !Object.hasOwn(LIFECYCLE_LABELS, label),
  );
  return { ...spec, Labels: Object.fromEntries(others) };
}
