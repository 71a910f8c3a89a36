import type { ServiceSpecJson } from '../docker/api/service-spec.ts';
import { STACK_MEANING_LABEL } from '../labels/names.ts';

/**
 * Selects how the keys of one service are converted.
 *
 * - `compose` follows `docker compose up`. Every new service is read with this meaning.
 * - `swarm` follows `docker stack deploy`, as Shoal 0.2 did. An existing service keeps this meaning for as long as the
 *   two conversions differ and the user has not accepted the difference.
 *
 * A reader must consult the meaning if its Compose meaning could change the data, host binds, variable values,
 * privileges, reachable ports or availability of a service that is already deployed. No list of such keys exists. The
 * deployment converts the file with both meanings and compares the specs.
 */
export type Meaning = 'compose' | 'swarm';

/** Returns the meaning of a service, given its key in the Compose file. */
export type MeaningOf = (service: string) => Meaning;

export const ALL_COMPOSE: MeaningOf = () => 'compose';

/**
 * Returns the meaning with which a spec was converted. The label is part of the spec, so a rollback restores it and
 * `docker stack deploy` removes it, together with the settings that it describes.
 */
export function meaningOfSpec({ Labels }: ServiceSpecJson): Meaning {
  return Labels?.[STACK_MEANING_LABEL] === 'compose' ? 'compose' : 'swarm';
}

/** Returns the spec with the label that records the given meaning. */
export function withMeaning(spec: ServiceSpecJson, meaning: Meaning): ServiceSpecJson {
  const { [STACK_MEANING_LABEL]: _, ...others } = spec.Labels ?? {};
  const Labels = meaning === 'compose' ? { ...others, [STACK_MEANING_LABEL]: meaning } : others;
  return { ...spec, Labels };
}

/** Returns the meanings of the deployed services of a stack. A service that is not deployed has the Compose meaning. */
export function deployedMeanings(live: readonly ServiceSpecJson[], stack: string): MeaningOf {
  const meanings = new Map(live.map((spec) => [spec.Name, meaningOfSpec(spec)]));
  return (service) => meanings.get(`${stack}_${service}`) ?? 'compose';
}
