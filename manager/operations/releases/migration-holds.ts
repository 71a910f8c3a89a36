// Derives the dependencies that keep new code from running before its migration has succeeded.

import {
  isSameImageName,
  splitReference,
  withoutDigest,
} from '../../../shared/docker/reference.ts';
import type { ReleaseNeed, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { preStartSteps } from '../../../shared/model/service/pre-start.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { hasDatabaseFiles } from '../../safety/database-servers.ts';
import { isWorking } from '../../safety/working-version.ts';
import type { ReadView } from '../../store/types.ts';
import { claimsOf, type Entry } from './plan.ts';

/** What the services with the same image wait for. */
type Migration = Omit<ReleaseNeed, 'service'> & Readonly<{ spec: ServiceSpec }>;

/** Matches a name in the position of a host, as in `//db`, `user@db`, `host=db`, `-h db` and `db:5432`. */
const HOST = /(?<=\/\/|@|host[= ]|-h )[\w.-]+|(?<![\w.-])[\w.-]+(?=[: ]\d)/g;

/**
 * Returns `declared` and a dependency of each changed service on the migrations that run its image. A dependency that
 * would close a cycle is omitted, so of two services with `pre_start` steps, the first entry holds the second.
 */
export function withMigrationHolds(
  view: ReadView,
  entries: readonly Entry[],
  declared: readonly ReleaseNeed[],
): ReleaseNeed[] {
  const changed = entries.filter(({ action }) => action === 'create' || action === 'update');
  const jobs = entries.flatMap((entry) => awaitedJobOf(entry, declared) ?? []);
  // Nothing shows which of two jobs prepares the other, so they run together, as in Compose.
  const others = changed.filter(({ name }) => !jobs.some(({ on }) => on === name));
  const holds = [...jobs, ...entries.flatMap((entry) => stepsOf(entry) ?? [])].flatMap(
    ({ spec, ...need }) =>
      others
        .filter((entry) => runsImageOf(spec, entry.spec) && !mayBeNeededBy(view, spec, entry))
        .map(({ name }) => ({ service: name, ...need })),
  );
  const needs = [...declared];
  if (holds.length === 0) return needs;
  const dependents = Map.groupBy(declared, ({ on }) => on);
  for (const need of [...takeovers(changed), ...holds]) {
    const known = dependents.get(need.on) ?? [];
    const isSettled = known.some((one) => one.service === need.service && covers(one, need));
    if (isSettled || isAwaitedBy(dependents, need.service, need.on)) continue;
    dependents.set(need.on, [...known, need]);
    needs.push(need);
  }
  return needs;
}

/** A service is a migration if another one waits for its completion. */
function awaitedJobOf(
  { name: on, spec }: Entry,
  declared: readonly ReleaseNeed[],
): Migration | undefined {
  const waits = declared.filter((need) => need.on === on && need.until === 'completed');
  if (spec === undefined || waits.length === 0) return undefined;
  return { spec, on, until: 'completed', isOptional: waits.every((need) => need.isOptional) };
}

/** No task of a spec is created before its `pre_start` steps have succeeded, so a started task shows that they have. */
function stepsOf({ name: on, action, live, spec }: Entry): Migration | undefined {
  const mayRun = action !== 'keep' || live?.preStart !== undefined;
  if (spec === undefined || !mayRun || preStartSteps(spec).length === 0) return undefined;
  return { spec, on, until: 'started', isOptional: false };
}

/** Services that share a build get the same digest under different names. */
function runsImageOf(migration: ServiceSpec, spec: ServiceSpec | undefined): boolean {
  const own = spec?.task?.container?.image ?? '';
  const { digest } = splitReference(own);
  return [migration.task?.container, ...preStartSteps(migration)].some((process) => {
    if (!process?.image) return false;
    if (digest !== undefined && splitReference(process.image).digest === digest) return true;
    return isSameImageName(withoutDigest(process.image), withoutDigest(own));
  });
}

/**
 * Reports whether a migration may depend on a service without declaring that. A script often runs the client of a
 * server's own image, and retries until the server responds.
 */
function mayBeNeededBy(view: ReadView, migration: ServiceSpec, entry: Entry): boolean {
  const { name, live, spec } = entry;
  if (hasDatabaseFiles(spec)) return true;
  if (live !== undefined && replicaTasks(view, live.id).some(isWorking)) return false;
  const key = name.slice(`${spec?.labels[STACK_LABEL]}_`.length);
  const hosts = hostsNamedBy(migration);
  return [name, key].some((one) => hosts.includes(one.toLowerCase()));
}

/** Returns the host names in the commands and variables of a migration, in lowercase. */
function hostsNamedBy(migration: ServiceSpec): string[] {
  return [migration.task?.container, ...preStartSteps(migration)].flatMap((process) => {
    const words = process ? [...process.command, ...process.args, ...process.env] : [];
    return words.join(' ').toLowerCase().match(HOST) ?? [];
  });
}

/** Returns the order of the services that take over a port or a route, which a hold must not reverse. */
function takeovers(changed: readonly Entry[]): ReleaseNeed[] {
  const owners = new Map(
    changed.flatMap(({ name, live }) => claimsOf(live?.spec).map((claim) => [claim, name])),
  );
  return changed.flatMap(({ name: service, spec }) =>
    claimsOf(spec).flatMap((claim) => {
      const on = owners.get(claim);
      return on === undefined ? [] : { service, on, until: 'started', isOptional: false };
    }),
  );
}

/**
 * Reports whether a dependency makes a hold unnecessary, or overrides it. A service that waits until a migration is healthy
 * is meant to run beside it, and one with an optional dependency is meant to run after its failure.
 */
function covers(known: ReleaseNeed, need: ReleaseNeed): boolean {
  if (known.isOptional) return true;
  return known.until !== 'started' || need.until === 'started';
}

/** Reports whether `other` is the service `name`, or waits for it directly or through further services. */
function isAwaitedBy(
  dependents: ReadonlyMap<string, readonly ReleaseNeed[]>,
  name: string,
  other: string,
): boolean {
  const found = new Set([name]);
  // The iteration also visits the names that it adds.
  for (const on of found) for (const { service } of dependents.get(on) ?? []) found.add(service);
  return found.has(other);
}
