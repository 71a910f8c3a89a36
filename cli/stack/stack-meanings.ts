import { ALL_COMPOSE, type MeaningOf, meaningOfSpec } from '../../shared/compose/meaning.ts';
import { meaningDifference } from '../../shared/compose/meaning-difference.ts';
import type { Stack } from '../../shared/compose/stack.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import { isShoalError, ShoalError } from '../../shared/errors.ts';

/** An existing service that keeps the Swarm meaning, with the changes that `--accept-changes` would apply. */
export type HeldChange = Readonly<{ service: string; changes: readonly string[] }>;

export type Meanings = Readonly<{ meaningOf: MeaningOf; held: readonly HeldChange[] }>;

/**
 * Chooses the meaning of each service. A service that was deployed with the Swarm meaning keeps it if its Compose
 * meaning would give a different spec. `convert` converts the whole project and must not change the cluster.
 */
export async function chooseMeanings(
  stack: string,
  live: readonly ServiceSpecJson[],
  convert: (meaningOf: MeaningOf) => Promise<Stack>,
): Promise<Meanings> {
  const older = new Set(live.filter((s) => meaningOfSpec(s) === 'swarm').map(({ Name }) => Name));
  if (older.size === 0) return { meaningOf: ALL_COMPOSE, held: [] };
  const keeping =
    (names: ReadonlySet<string>): MeaningOf =>
    (service) =>
      names.has(`${stack}_${service}`) ? 'swarm' : 'compose';
  const compose = await orInvalid(convert(ALL_COMPOSE));
  const swarm = await orInvalid(convert(keeping(older)));
  if (swarm instanceof ShoalError) {
    if (compose instanceof ShoalError) throw swarm;
    throw new ShoalError(
      'invalid-argument',
      `${swarm.message}\nThe file is valid only with its Compose meaning, which the existing services do not have yet. Preview it with "shoal stack diff --accept-changes".`,
    );
  }
  const changesOf = (spec: ServiceSpecJson): readonly string[] => {
    if (compose instanceof ShoalError)
      return older.has(spec.Name) ? [`the file is rejected: ${compose.message}`] : [];
    const other = compose.services.find(({ Name }) => Name === spec.Name);
    return other ? meaningDifference(spec, other, stack) : ['is no longer part of the project'];
  };
  // A service that already has the Compose meaning can differ too, if it shares a volume with one that does not.
  const held = swarm.services
    .map((spec): HeldChange => ({ service: spec.Name, changes: changesOf(spec) }))
    .filter(({ changes }) => changes.length > 0);
  const kept = held.map(({ service }) => service).filter((name) => older.has(name));
  if (kept.length === 0) return { meaningOf: ALL_COMPOSE, held: [] };
  return { meaningOf: keeping(new Set(kept)), held };
}

/** Returns the error instead of throwing it if the Compose file is invalid. */
function orInvalid(conversion: Promise<Stack>): Promise<Stack | ShoalError> {
  return conversion.catch((error: unknown) => {
    if (isShoalError(error) && error.code === 'invalid-argument') return error;
    throw error;
  });
}

/** Formats the held changes as one warning, or as none if there are no such changes. */
export function heldNotes(held: readonly HeldChange[]): string[] {
  if (held.length === 0) return [];
  return [
    [
      'these existing services keep settings that differ from the Compose meaning of the file. To apply the following changes, deploy with --accept-changes:',
      ...held.flatMap(({ service, changes }) => changes.map((each) => `  ${service}: ${each}`)),
    ].join('\n'),
  ];
}
