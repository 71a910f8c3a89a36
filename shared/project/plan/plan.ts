import { withCarries } from './carries.ts';
import { dataFindings, newVolumesOf, vacatesPath } from './data.ts';
import { databaseSettingFindings } from './database-settings.ts';
import { databaseFindings } from './databases.ts';
import { differencesOf, summaryOf } from './differences.ts';
import { absentFrom, type Facts, type Transition, updatesOf } from './facts.ts';
import { byClass, type Finding, ofClass, type Storage } from './findings.ts';
import {
  copiesInQuestion,
  groupCopyFindings,
  joinedVolumes,
  successorFindings,
} from './group-copies.ts';
import { otherEnvFiles, overwrittenChanges, unusedFormerVolumes } from './history.ts';
import { withKeptVolumes } from './kept-volumes.ts';
import { oneCopyFindings, stayingFindings } from './one-copy.ts';
import { constrainedPaths, leftPathFindings } from './placement.ts';
import type { ServiceView } from './service-view.ts';
import { settingFindings } from './settings.ts';
import { writerFindings } from './writers.ts';
import { withWrittenFiles } from './written-files.ts';

/**
 * Compares the services that run with those that a release would run. Returns the destructive findings first, then the
 * surprising ones, and then one ordinary finding for each service that changes.
 */
export function planChanges(given: Transition, facts: Facts = {}): Finding[] {
  const counted = withKeptCounts(given, facts);
  const transition = withKeptVolumes(counted, facts);
  const ordinary = serviceFindings(counted, facts);
  const isChanged = ordinary.some(({ code }) => code !== 'service-rerun');
  const findings = [
    ...(isChanged ? otherEnvFiles(transition, facts) : []),
    ...withCarries(dataFindings(transition, facts), transition, facts),
    ...groupCopyFindings(transition, facts),
    ...successorFindings(transition, facts),
    ...leftPathFindings(transition, facts),
    ...unusedFormerVolumes(transition, facts),
    ...writerFindings(transition, facts),
    ...databaseSettingFindings(transition, facts),
    ...settingFindings(transition, facts),
    ...overwrittenChanges(counted, facts),
    ...(facts.unchecked ?? []).map((fact): Finding => ({ code: 'unchecked', ...fact })),
    ...ordinary,
    ...oneCopyFindings(transition, facts),
    ...stayingFindings(transition, facts),
    ...databaseFindings(transition, facts),
    ...(facts.heldImages ?? []).map((held): Finding => ({ code: 'image-held', ...held })),
    ...(facts.leftOver ?? []).map((service): Finding => {
      const profile = facts.inactiveProfiles?.get(service);
      return { code: 'service-left-over', service, ...(profile && { profile }) };
    }),
  ];
  return byClass(withWrittenFiles(findings, transition, facts));
}

/** Returns the local volumes and host paths whose states can change the plan. Most deployments have none. */
export function storageInQuestion(given: Transition, facts: Facts = {}): string[] {
  const transition = withKeptVolumes(given, facts);
  const names = [dataFindings, writerFindings, databaseSettingFindings]
    .flatMap((find) => find(transition, facts))
    .flatMap((finding): unknown[] => Object.values(finding).flat())
    .filter((field): field is Storage => typeof field === 'object' && 'subpath' in (field ?? {}))
    .filter(({ kind, name }) => ['volume', 'host-path'].includes(kind) && !name.includes('{{'))
    .map(({ name }) => name);
  const joined = [...copiesInQuestion(transition).keys()];
  return [...new Set([...names, ...joined.filter((name) => !name.includes('{{'))])];
}

/** Returns the services for which the plan can use the `VOLUME` paths of their current image. */
export function servicesWithNewVolumes(transition: Transition): string[] {
  return updatesOf(transition).flatMap((one) =>
    newVolumesOf(one).length > 0 ? one.after.name : [],
  );
}

/** Returns the new versions of the services for which the plan can use the `VOLUME` paths of their next image. */
export function servicesWithVacatedPaths(transition: Transition): ServiceView[] {
  return updatesOf(transition).flatMap((one) => (vacatesPath(one) ? one.after : []));
}

/** Reports whether any facts about volumes and images could make the plan destructive. */
export function mayBeDestructive(transition: Transition): boolean {
  const isHiding = ofClass(dataFindings(transition, {}), 'destructive').length > 0;
  const needingFacts = [
    joinedVolumes,
    constrainedPaths,
    servicesWithNewVolumes,
    servicesWithVacatedPaths,
  ];
  return isHiding || needingFacts.some((list) => list(transition).length > 0);
}

function withKeptCounts({ before, after }: Transition, { keptCounts = [] }: Facts): Transition {
  const counted = after.map((next) => {
    const now = keptCounts.includes(next.name) && before.find(({ name }) => name === next.name);
    if (!now) return next;
    const settings = new Map(next.settings).set('mode', now.settings.get('mode'));
    return { ...next, replicas: now.replicas, settings };
  });
  return { before, after: counted };
}

function serviceFindings(transition: Transition, { reruns = [] }: Facts): Finding[] {
  const { before, after } = transition;
  return [
    ...absentFrom(after, before).map(
      (one): Finding => ({
        code: 'service-created',
        service: one.name,
        // The managers start an autoscaled service within its range, whatever count its spec has.
        differences: summaryOf(one.isAutoscaled ? { ...one, replicas: undefined } : one, 'added'),
      }),
    ),
    ...updatesOf(transition).flatMap((update): Finding[] => {
      const service = update.after.name;
      if (reruns.includes(service)) return [{ code: 'service-rerun', service }];
      const differences = differencesOf(update.before, update.after);
      return differences.length === 0 ? [] : [{ code: 'service-updated', service, differences }];
    }),
    ...absentFrom(before, after).map(
      (one): Finding => ({
        code: 'service-removed',
        service: one.name,
        differences: summaryOf(one, 'removed'),
      }),
    ),
  ];
}
