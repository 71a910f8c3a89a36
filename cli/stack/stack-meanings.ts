import { ALL_COMPOSE, type MeaningOf, meaningOfSpec } from '../../shared/compose/meaning.ts';
import { meaningDifference } from '../../shared/compose/meaning-difference.ts';
import type { Stack } from '../../shared/compose/stack.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import { isShoalError, messageOf, ShoalError } from '../../shared/errors.ts';
import { FEATURES, VERSION_GATES } from '../../shared/version-gates/table.ts';

/** A service that keeps the Swarm meaning, with the changes that `--accept-changes` would apply. */
export type HeldChange = Readonly<{ service: string; changes: readonly string[] }>;

export type Meanings = Readonly<{
  meaningOf: MeaningOf;
  held: readonly HeldChange[];
  /** The warning that lists `held`, if that list is not empty. */
  notes: readonly string[];
}>;

type Situation = Readonly<{
  stack: string;
  live: readonly ServiceSpecJson[];
  /** The cluster's open version gates. */
  features: ReadonlySet<string>;
  acceptChanges: boolean;
}>;

/** The release that added the service options on which the Compose meaning depends. */
const REQUIRED_VERSION = '0.3.0';

const NOTHING_HELD: Meanings = { meaningOf: ALL_COMPOSE, held: [], notes: [] };

/**
 * Chooses the meaning of each service. A service that was deployed with the Swarm meaning keeps it if its Compose
 * meaning would give a different spec. Until the cluster is upgraded, the same applies to new services. `convert`
 * converts the whole project and must not change the cluster.
 */
export async function chooseMeanings(
  { stack, live, features, acceptChanges }: Situation,
  convert: (meaningOf: MeaningOf) => Promise<Stack>,
): Promise<Meanings> {
  const isUpgraded = FEATURES.every(
    (feature) => VERSION_GATES[feature].since !== REQUIRED_VERSION || features.has(feature),
  );
  if (acceptChanges) {
    if (isUpgraded) return NOTHING_HELD;
    throw new Error(
      `--accept-changes requires Shoal ${REQUIRED_VERSION} on all nodes: finish the upgrade first`,
    );
  }
  const deployed = new Map(live.map((spec) => [spec.Name, meaningOfSpec(spec)]));
  if (isUpgraded && ![...deployed.values()].includes('swarm')) return NOTHING_HELD;
  const canKeep = (name: string) =>
    (deployed.get(name) ?? (isUpgraded ? 'compose' : 'swarm')) === 'swarm';
  const keeping =
    (test: (name: string) => boolean): MeaningOf =>
    (service) =>
      test(`${stack}_${service}`) ? 'swarm' : 'compose';

  // The Compose meaning needs more than the Swarm meaning, such as responses from the nodes. Its failure must not
  // prevent a deployment that works without it.
  const compose = await convert(ALL_COMPOSE).catch(messageOf);
  const swarm = await convert(keeping(canKeep)).catch((error: unknown) => {
    if (typeof compose === 'string' || !isShoalError(error, 'invalid-argument')) throw error;
    throw new ShoalError(
      'invalid-argument',
      `${messageOf(error)}\nThe file is valid only with its Compose meaning, which these services do not have yet. Preview it with "shoal stack diff --accept-changes".`,
    );
  });
  const changesOf = (spec: ServiceSpecJson): readonly string[] => {
    if (typeof compose === 'string')
      return canKeep(spec.Name) ? [`the changes cannot be determined: ${compose}`] : [];
    const other = compose.services.find(({ Name }) => Name === spec.Name);
    return other ? meaningDifference(spec, other, stack) : ['is no longer part of the project'];
  };
  // A service that already has the Compose meaning can differ too, if it shares a volume with one that does not.
  const held = swarm.services
    .map((spec): HeldChange => ({ service: spec.Name, changes: changesOf(spec) }))
    .filter(({ changes }) => changes.length > 0);
  const kept = new Set(held.map(({ service }) => service).filter(canKeep));
  if (kept.size === 0 && typeof compose !== 'string') return NOTHING_HELD;
  const remedy = isUpgraded ? '' : `upgrade all nodes to Shoal ${REQUIRED_VERSION} and `;
  const note = [
    `these services keep settings that differ from the Compose meaning of the file. To apply the following changes, ${remedy}deploy with --accept-changes:`,
    ...held.flatMap(({ service, changes }) => changes.map((each) => `  ${service}: ${each}`)),
  ].join('\n');
  return {
    meaningOf: keeping((name) => kept.has(name)),
    held,
    notes: held.length > 0 ? [note] : [],
  };
}
