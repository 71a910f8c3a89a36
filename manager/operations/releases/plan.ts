// The plan of a release before it is stored, and the dry run that resolves its specs.

import { sleep } from '../../../shared/clock.ts';
import type {
  ReleaseAction,
  ReleaseKind,
  ReleaseState,
} from '../../../shared/docker/api/release.ts';
import { isShoalError, ShoalError } from '../../../shared/errors.ts';
import type {
  Release,
  ReleaseService,
  Service,
  ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { routeAddresses, routesOf } from '../../../shared/model/http/routes.ts';
import { cronOf } from '../../../shared/model/jobs/cron-labels.ts';
import { isJob } from '../../../shared/model/jobs/jobs.ts';
import { portKey } from '../../../shared/model/network/port-key.ts';
import { printable } from '../../../shared/text/text.ts';
import { precondition } from '../../model/errors.ts';
import type { Transition } from '../../safety/writers.ts';
import { updateAction } from '../../store/tables.ts';
import { type Actor, applyChange, type Draft } from './changes.ts';
import { declaredSpec } from './history.ts';

/** The number of changes after which a dry run yields to the event loop. */
const CHANGES_PER_PAUSE = 20;

/** One service of a release. The fields correspond to those of `ReleaseService`. */
export type Entry = Readonly<{
  name: string;
  action: ReleaseAction;
  live: Service | undefined;
  spec: ServiceSpec | undefined;
  undoSpec: ServiceSpec | undefined;
  isWatched: boolean;
  runsOnce: boolean;
  isDeferred: boolean;
}>;

export type Plan = Readonly<{
  entries: readonly Entry[];
  kind: ReleaseKind;
  state?: ReleaseState;
}> &
  Partial<
    Pick<
      Release,
      | 'needs'
      | 'atomic'
      | 'rollbackTo'
      | 'warnings'
      | 'failedService'
      | 'omission'
      | 'sourceId'
      | 'ownVolumes'
      | 'isEdit'
      | 'appliesValues'
      | 'envFiles'
      | 'carries'
      | 'conversions'
      | 'verdict'
    >
  >;

/** Returns the entry of a service that a release does not change. */
export function keptEntry(name: string, live: Service | undefined, newest?: Release): Entry {
  const spec = declaredSpec(live);
  const known = newest?.services.find((one) => one.name === name && one.serviceId === live?.id);
  const runsOnce = known?.runsOnce === true || isUnscheduledJob(spec);
  const flags = { isWatched: false, runsOnce, isDeferred: false };
  return { name, action: 'keep', live, spec, undoSpec: spec, ...flags };
}

export function isUnscheduledJob(spec: ServiceSpec | undefined): boolean {
  return isJob(spec) && cronOf(spec) === undefined;
}

/** Returns the HTTP routes and published ports of a spec, which no other service can use. */
export function claimsOf(spec: ServiceSpec | undefined): string[] {
  const ports = (spec?.endpoint?.ports ?? []).filter(({ publishedPort }) => publishedPort !== 0);
  return [...routeAddresses(routesOf(spec?.labels ?? {})), ...ports.map(portKey)];
}

/**
 * Defers the removals until the other services are ready, because their old tasks can depend on a removed service. A
 * service is still removed first if another one takes over its port or route. `step` does the same for its data.
 */
export function withDeferredRemovals(entries: readonly Entry[]): Entry[] {
  const wanted = new Set(entries.flatMap(({ spec }) => claimsOf(spec)));
  return entries.map((entry) => {
    const isInTheWay = claimsOf(entry.live?.spec).some((claim) => wanted.has(claim));
    return { ...entry, isDeferred: entry.action === 'remove' && !isInTheWay };
  });
}

export type Refusal = Readonly<{ entry: Entry; error: ShoalError }>;

export function refusalOf(entry: Entry, reason: string): Refusal {
  return { entry, error: precondition(reason) };
}

export function transitionsOf(entries: readonly Entry[]): Transition[] {
  return entries.map(({ name, live, spec }) => ({ name, before: live?.spec, after: spec }));
}

/**
 * Applies the changes to a draft in order. Returns the entries with the specs that the services would have. For an undo,
 * `replacedOf` returns the spec that the failed release has replaced.
 */
export async function rehearse(
  draft: Draft,
  actor: Actor,
  entries: readonly Entry[],
  isRollback: boolean,
  replacedOf?: (name: string) => ServiceSpec | undefined,
): Promise<Readonly<{ entries: Entry[]; refusals: Refusal[] }>> {
  const { store, clock } = draft;
  const resolved = new Map<Entry, ServiceSpec | undefined>();
  const refusals: Refusal[] = [];
  const changes = entries
    .filter(({ action }) => action !== 'keep')
    .sort((a, b) => Number(a.isDeferred) - Number(b.isDeferred));
  for (const [index, entry] of changes.entries()) {
    if (index % CHANGES_PER_PAUSE === CHANGES_PER_PAUSE - 1) await sleep(clock, 1);
    try {
      const before = entry.live && store.get('service', entry.live.id);
      const replaced = [replacedOf?.(entry.name)];
      const change = { before, spec: entry.spec, isRollback, isComplete: isRollback, replaced };
      const after = store.get('service', await applyChange(draft, actor, change));
      resolved.set(entry, declaredSpec(after));
      // The allocator would now release the ports that the service no longer publishes.
      if (after) store.write([updateAction('service', { ...after, endpoint: undefined })], 0);
    } catch (error) {
      if (!isShoalError(error)) throw error;
      refusals.push({ entry, error });
    }
  }
  return {
    entries: entries.map((one) => (resolved.has(one) ? { ...one, spec: resolved.get(one) } : one)),
    refusals,
  };
}

/** Throws one error that lists all refusals, if there are any. */
export function checkRefusals(refusals: readonly Refusal[]): void {
  const [first] = refusals;
  if (first === undefined) return;
  const lines = refusals.map(({ entry, error }) => refusalText(entry, error.message));
  throw new ShoalError(first.error.code, lines.join('\n'));
}

export function refusalText(
  { action, name }: Pick<ReleaseService, 'action' | 'name'>,
  why: string,
): string {
  return printable(`cannot ${action} service ${name}: ${why}`);
}
