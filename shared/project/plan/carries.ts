// Decides which data `--keep-data` can copy to the storage that takes its path.

import { isHostPath, isWithin } from '../../model/volume/bind-paths.ts';
import type { Facts, Transition } from './facts.ts';
import type { CarryObstacle, Finding, Storage } from './findings.ts';
import { contains, isPerNode, isPersistent, type Place, placeAt, placesOf } from './places.ts';
import { hasSeveralTasks, type ServiceView } from './service-view.ts';

type Replacement = Finding<'data-replaced' | 'data-deleted' | 'service-renamed'>;

/**
 * Adds the obstacle to each finding whose data cannot be copied. With `keepsData`, the other findings about replaced data
 * become `data-carried`.
 */
export function withCarries(
  findings: readonly Finding[],
  transition: Transition,
  facts: Facts,
): Finding[] {
  const replacements = findings.filter(isReplacement);
  const all = findings.map((finding): Finding => {
    if (!isReplacement(finding)) return finding;
    const obstacle = obstacleTo(finding, replacements, transition, facts);
    const writers = writersOf(finding, transition.before);
    const stops = writers.some(hasSeveralTasks) && { stopsReplicas: true as const };
    // With `--prune`, the data of a service that is left over can be copied.
    if (obstacle !== undefined)
      return { ...finding, obstacle, ...(obstacle === 'left-over' && stops) };
    if (!facts.keepsData) return { ...finding, ...stops };
    const { service, path, to } = finding;
    const [from, stopped] = [sourceOf(finding), writers.map(({ name }) => name)];
    return { code: 'data-carried', service, former: formerOf(finding), path, from, to, stopped };
  });
  const carried = all.filter((finding) => finding.code === 'data-carried');
  return [...all, ...transition.after.flatMap((service) => originalInUse(service, carried))];
}

/** Reports whether a plan advises `--keep-data`. */
export function advisesCopy(findings: readonly Finding[]): boolean {
  return findings.some((one) => isReplacement(one) && one.obstacle === undefined);
}

/** Returns the volumes and host paths that get copied data. */
export function filledVolumes(findings: readonly Finding[]): string[] {
  return findings.flatMap((one) => (one.code === 'data-carried' ? one.to.name : []));
}

/** Returns a finding if a service stays on the original of a copy, without mounting that copy. */
function originalInUse(
  service: ServiceView,
  carried: readonly Finding<'data-carried'>[],
): Finding[] {
  if (carried.length === 0) return [];
  const places = placesOf(service);
  const sees = (storage: Storage) =>
    places.some((place) => {
      const other = { ...place, storage };
      return place.storage.name !== '/' && (contains(place, other) || contains(other, place));
    });
  const found = carried.find(
    ({ from, to }) => from.kind !== 'temporary' && sees(from) && !sees(to),
  );
  return found
    ? [{ code: 'original-in-use', service: service.name, from: found.from, to: found.to }]
    : [];
}

/** Returns the services that stop for the last pass of a copy, because they write to its source. */
function writersOf(finding: Replacement, before: readonly ServiceView[]): ServiceView[] {
  const from = sourceOf(finding);
  const storage = isWholeVolume(from, finding.to) ? { ...from, subpath: '' } : from;
  const writes = (place: Place) => {
    const source = { ...place, storage, mount: { ...place.mount, driverOptions: {} } };
    return isPersistent(place) && (contains(place, source) || contains(source, place));
  };
  return before.filter((one) => one.name === formerOf(finding) || placesOf(one).some(writes));
}

/** The managers' reasons against a release with `--keep-data`, and with or without `--allow-downtime`. */
export type CopyTrial = (allowsDowntime: boolean) => Promise<readonly string[]>;

/**
 * Corrects the findings whose remedy is `--keep-data`, by the result of a dry run with that flag. Only the managers know
 * whether the target has data, where the data is, and which services can stop. The dry run also repeats `others`, the
 * refusals that the command gets without that flag.
 */
export async function withTriedCopies(
  findings: readonly Finding[],
  dryRun: CopyTrial,
  others: readonly string[] = [],
): Promise<Readonly<{ findings: readonly Finding[]; refusals: readonly string[] }>> {
  const trial: CopyTrial = async (allowsDowntime) =>
    (await dryRun(allowsDowntime)).filter((refusal) => !others.includes(refusal));
  const offered = findings
    .filter(isReplacement)
    .filter((one) => (one.code !== 'service-renamed' || one.isAnonymous) && !one.obstacle);
  if (offered.length === 0) return { findings, refusals: [] };
  if (!offered.some((one) => one.stopsReplicas) && (await trial(false)).length === 0)
    return { findings, refusals: [] };
  const refusals = await trial(true);
  const result =
    refusals.length > 0 ? { obstacle: 'refused' as const } : { stopsReplicas: true as const };
  const corrected = (one: Finding) =>
    isReplacement(one) && offered.includes(one) ? { ...one, ...result } : one;
  return { findings: findings.map(corrected), refusals };
}

function obstacleTo(
  finding: Replacement,
  all: readonly Replacement[],
  { before, after }: Transition,
  { leftOver = [], deniedSources = [], storage }: Facts,
): CarryObstacle | undefined {
  const { service, path, to } = finding;
  const from = sourceOf(finding);
  const placeIn = (services: readonly ServiceView[], name: string) => {
    const found = services.find((one) => one.name === name);
    return found && placeAt(found, path, 1);
  };
  const [now, next] = [placeIn(before, formerOf(finding)), placeIn(after, service)];
  if (next === undefined || !isPersistent(next)) return 'not-writable';
  const hasDriver = now !== undefined && (now.mount.driver !== '' || !isLocal(now));
  if (hasDriver || !isPerNode(next)) return 'driver';
  if (`${from.name}${to.name}`.includes('{{')) return 'node-template';
  const denied = [from.name, to.name].find((name) => deniedSources.includes(name));
  if (denied !== undefined) return isHostPath(denied) ? 'needs-hosts' : 'out-of-scope';
  const target = { ...next, storage: { ...to, subpath: to.kind === 'volume' ? '' : to.subpath } };
  const isInSource = from.kind === 'host-path' && isWithin(from.name, to.name);
  // The services that mount a target without data can be waiting at a retired copy. The managers check that.
  const users = storage?.get(to.name) === 'unwritten' ? [] : before.flatMap(placesOf);
  if (isInSource || users.some((place) => contains(target, place))) return 'in-use';
  if (all.some((other) => other.to.name === to.name && mappingOf(other) !== mappingOf(finding)))
    return 'merge';
  return leftOver.includes(formerOf(finding)) ? 'left-over' : undefined;
}

/** Reports whether both paths are the same directory of their volumes, in which case the whole volume is copied. */
export function isWholeVolume(from: Storage, to: Storage): boolean {
  return from.kind === 'volume' && to.kind === 'volume' && from.subpath === to.subpath;
}

/** Returns a key that is equal for the findings that one copy resolves. */
function mappingOf(finding: Replacement): string {
  const [from, { to }] = [sourceOf(finding), finding];
  if (from.kind === 'temporary') return JSON.stringify([finding.service, finding.path]);
  return JSON.stringify(isWholeVolume(from, to) ? from.name : [from, to.subpath]);
}

function isReplacement(finding: Finding): finding is Replacement {
  return ['data-replaced', 'data-deleted', 'service-renamed'].includes(finding.code);
}

const isLocal = (place: Place) => place.storage.kind === 'temporary' || isPerNode(place);

const formerOf = (finding: Replacement) =>
  finding.code === 'service-renamed' ? finding.former : finding.service;

const sourceOf = (finding: Replacement): Storage =>
  finding.code === 'data-deleted'
    ? { kind: 'temporary', name: 'anonymous volume', subpath: '' }
    : finding.from;
