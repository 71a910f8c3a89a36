import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import {
  ALL_COMPOSE,
  type Meaning,
  type MeaningOf,
  meaningOfSpec,
} from '../../../shared/project/compose/meaning.ts';
import { meaningDifference } from '../../../shared/project/compose/meaning-difference.ts';
import type { Stack } from '../../../shared/project/compose/stack.ts';

/** A service that keeps an older meaning, with the changes that `--accept-changes` would apply. */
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
  acceptChanges: boolean;
}>;

type Convert = (meaningOf: MeaningOf) => Promise<Stack>;

const NOTHING_HELD: Meanings = { meaningOf: ALL_COMPOSE, held: [], notes: [] };

/**
 * Chooses the meaning of each service. A deployed service keeps its meaning if a newer one would give a different spec.
 * A new service gets the newest meaning. `convert` converts the whole project and must not
 * change the cluster.
 */
export async function chooseMeanings(
  { stack, live, acceptChanges }: Situation,
  convert: Convert,
): Promise<Meanings> {
  const deployed = new Map(live.map((spec) => [spec.Name, meaningOfSpec(spec)]));
  if (acceptChanges || [...deployed.values()].every(isNewest)) return NOTHING_HELD;
  const current: MeaningOf = (service) => deployed.get(`${stack}_${service}`) ?? 'compose';
  const hasSwarm = [...deployed.values()].includes('swarm');
  // A newer meaning can need more, such as responses from the nodes. Its failure must not prevent a deployment that
  // works without it.
  const newest = await convert(ALL_COMPOSE).catch(messageOf);
  const kept = await convert(current).catch((error: unknown) => {
    if (typeof newest === 'string' || !isShoalError(error, 'invalid-argument')) throw error;
    throw new ShoalError(
      'invalid-argument',
      `${messageOf(error)}\nThe file is valid only with its Compose meaning, which these services do not have yet. Preview it with "shoal stack diff --accept-changes".`,
    );
  });
  const meaningOf = hasSwarm ? await leavingSwarm(stack, current, kept, convert) : current;
  const changesOf = (spec: ServiceSpecJson): readonly string[] => {
    if (typeof newest !== 'string') return changesTo(newest, spec, stack);
    const isCurrent = isNewest(current(spec.Name.slice(stack.length + 1)));
    return isCurrent ? [] : [`the changes cannot be determined: ${newest}`];
  };
  // A service that already has the newest meaning can differ too, if it shares a volume with one that does not.
  const held = kept.services
    .map((spec): HeldChange => ({ service: spec.Name, changes: changesOf(spec) }))
    .filter(({ changes }) => changes.length > 0);
  return { meaningOf, held, notes: held.length > 0 ? [heldNote(held)] : [] };
}

const isNewest = (meaning: Meaning) => meaning === 'compose';

/**
 * Returns the meanings in which `compose-0.3` replaces `swarm` for the services whose specs do not change. No service
 * reaches `compose` in this way, because that meaning always adds a label.
 */
async function leavingSwarm(
  stack: string,
  current: MeaningOf,
  kept: Stack,
  convert: Convert,
): Promise<MeaningOf> {
  const next: MeaningOf = (service) =>
    current(service) === 'swarm' ? 'compose-0.3' : current(service);
  const converted = await convert(next).catch(messageOf);
  if (typeof converted === 'string') return current;
  const changing = new Set(
    kept.services
      .filter((spec) => changesTo(converted, spec, stack).length > 0)
      .map(({ Name }) => Name),
  );
  return (service) => (changing.has(`${stack}_${service}`) ? current : next)(service);
}

function changesTo(newer: Stack, spec: ServiceSpecJson, stack: string): readonly string[] {
  const other = newer.services.find(({ Name }) => Name === spec.Name);
  if (other === undefined) return ['is no longer part of the project'];
  return meaningDifference(spec, other, stack);
}

/** Returns a warning with one line for each change, which names all services that the change applies to. */
function heldNote(held: readonly HeldChange[]): string {
  const lines = [...new Set(held.flatMap(({ changes }) => changes))].map((change) => {
    const services = held.filter(({ changes }) => changes.includes(change));
    return `  ${services.map(({ service }) => service).join(', ')}: ${change}`;
  });
  return [
    `these services keep settings that differ from the Compose meaning of the file. To apply the following changes, deploy with --accept-changes:`,
    ...lines,
  ].join('\n');
}
