// Compares what the replicas can read on both platforms. This file imports no product code.

import {
  type ContainerRow,
  type Deletions,
  lostContainerRows,
  waitsForFiles,
} from './container-rows.ts';
import type { Absence, Reboot } from './host-chores.ts';
import { PLACES } from './places.ts';
import type { Mount, Project, Service } from './project.ts';

export type Replica = Readonly<{
  /** The container's number in Compose, or the task's slot in Shoal. */
  number: number;
  /** Present while the replica runs. `rows` has the readable rows by the target of each mount. */
  running?: Readonly<{ host: string; rows: Readonly<Record<string, readonly string[]>> }>;
  /** The reason for which the scheduler does not place the replica. */
  waitsFor?: string;
  /** Set if the replica's only task is on the stopped host. */
  staysOnHost?: boolean;
  /** The platform's description of the replica's state. */
  state: string;
}>;

/** The replicas of each service, ordered by their numbers. */
export type View = Readonly<Record<string, readonly Replica[]>>;

export type Alert = Readonly<{ kind: string; cause: string }>;

export type Away = Readonly<{ host: string; absence: Absence; reboot?: Reboot | undefined }>;

export type Situation = Readonly<{
  project: Project;
  compose: View;
  shoal: View;
  /** Shoal's problems that concern the stack. */
  alerts: readonly Alert[];
  /** The keys of the copies that have received a write. */
  written: ReadonlySet<string>;
  /** The rows outside of mounts that Shoal has acknowledged, without those that it has been allowed to lose. */
  containerRows: readonly ContainerRow[];
  deletions?: Deletions | undefined;
  /** `before` is the last view of Shoal before the host went away. */
  away?: (Away & Readonly<{ before: View }>) | undefined;
}>;

export type Finding = Readonly<{
  text: string;
  /** Whether the finding is a failure at once. Other findings are failures only if they persist. */
  isFinal: boolean;
}>;

type Slot = Readonly<{ service: Service; index: number }>;

/** Identifies the files that a replica sees through a mount. */
export function copyKey({ place, storage }: Mount, replica: number): string {
  return PLACES[place].isShared ? storage : `${storage}/${replica}`;
}

export function judge(situation: Situation): Finding[] {
  const { project, compose, shoal } = situation;
  const findings = project.services.flatMap((service) => {
    const wrong = Object.entries({ Compose: compose, Shoal: shoal }).flatMap(([platform, view]) => {
      const count = view[service.name]?.length ?? 0;
      const text = `${platform} has ${count} replicas of ${service.name} instead of ${service.replicas}`;
      return count === service.replicas ? [] : [{ text, isFinal: false }];
    });
    if (wrong.length > 0) return wrong;
    return slotsOf(service).flatMap((slot) => judgeReplica(situation, slot));
  });
  return [...findings, ...lostContainerRows(situation), ...falseAlerts(situation)];
}

function judgeReplica(situation: Situation, slot: Slot): Finding[] {
  const { service, index } = slot;
  const expected = situation.compose[service.name]?.[index] as Replica;
  const found = situation.shoal[service.name]?.[index] as Replica;
  const { number, running, waitsFor, staysOnHost, state } = found;
  const name = `${service.name}.${number}`;
  const pending = (text: string) => [{ text, isFinal: false }];
  if (expected.running === undefined)
    return pending(`Compose does not run ${service.name}-${expected.number}: ${expected.state}`);
  if (running === undefined) {
    // A planned reboot keeps the task itself. Otherwise, a task that waits for its volumes has a pending replacement.
    const isWaiting =
      waitsFor !== undefined || (staysOnHost && situation.away?.reboot === 'planned');
    const isAllowed =
      (isWaiting && mayWait(situation, slot)) ||
      (staysOnHost && waitsForFiles(situation, service.name, found));
    return isAllowed ? [] : pending(`${name} does not run: ${state}`);
  }
  if (running.host === situation.away?.host && !mayWait(situation, slot))
    return pending(`${name} still runs on ${running.host}`);
  const { rows } = expected.running;
  return service.mounts.flatMap(({ place, target }) => {
    const missing = (rows[target] ?? []).filter((row) => !running.rows[target]?.includes(row));
    if (missing.length === 0 || PLACES[place].bindsFrom === 'never') return [];
    const text = `${name} on ${running.host} cannot read ${missing.join(', ')} in ${target} (${place})`;
    return [{ text, isFinal: !PLACES[place].isSharedLate }];
  });
}

/** Reports whether the replica, or one that it shares storage with, has data that cannot leave the absent host. */
function mayWait({ project, written, away }: Situation, slot: Slot): boolean {
  if (away === undefined) return false;
  const isTied = (mount: Mount, { service, index }: Slot) => {
    const { bindsFrom, isImmovable = false } = PLACES[mount.place];
    if (away.absence === 'drained') return isImmovable;
    // The manual lets the anonymous volume of a single replica count as data from the start.
    if (mount.place === 'anonymous' && service.replicas === 1) return true;
    return (
      bindsFrom === 'start' || (bindsFrom === 'first-write' && written.has(copyKey(mount, index)))
    );
  };
  return sharingWith(project, slot).some(
    ({ service, index }) =>
      away.before[service.name]?.[index]?.running?.host === away.host &&
      service.mounts.some((mount) => isTied(mount, { service, index })),
  );
}

/** Returns a replica and all replicas that share storage with it, directly or through other services. */
function sharingWith({ services }: Project, slot: Slot): Slot[] {
  const sharedBy = ({ mounts }: Service) =>
    mounts.filter(({ place }) => PLACES[place].isShared).map(({ storage }) => storage);
  if (sharedBy(slot.service).length === 0) return [slot];
  const found = new Set([slot.service]);
  // Iterating over a set also visits the elements that are added meanwhile.
  for (const member of found)
    for (const other of services)
      if (sharedBy(other).some((storage) => sharedBy(member).includes(storage))) found.add(other);
  return [...found].flatMap(slotsOf);
}

/** No chore abandons data, so the only true alert about data is that of a task that waits. */
function falseAlerts({ alerts, shoal, away }: Situation): Finding[] {
  const isAnyWaiting = Object.values(shoal).some((all) => all.some(({ running }) => !running));
  return alerts.flatMap(({ kind, cause }) => {
    const isAboutWaiting = kind === 'data-unavailable';
    const isAboutData = kind.startsWith('data-') || kind === 'copies-separate';
    if (!isAboutData || (isAboutWaiting && away && isAnyWaiting)) return [];
    // The managers need a moment to end the alert of a task that no longer waits.
    return [{ text: `status reports ${kind}: ${cause}`, isFinal: !isAboutWaiting }];
  });
}

function slotsOf(service: Service): Slot[] {
  return Array.from({ length: service.replicas }, (_, index) => ({ service, index }));
}
