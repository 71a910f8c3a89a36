// Moves the identity of carried data to its new volume, in the transaction that gives a service that volume.

import { dataKeyOf } from '../../../shared/backups/names.ts';
import {
  CarryPhase,
  type DataCarry,
  DataIdentity,
  type DataPlace,
  type Mount,
  type Release,
  type ReleaseService,
  type RetiredCopy,
  type ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { isHostPath } from '../../../shared/model/volume/bind-paths.ts';
import {
  isAnonymousVolumeName,
  isBindVolumeName,
} from '../../../shared/model/volume/derived-volumes.ts';
import { keptMountsOf, withKeptMounts } from '../../../shared/model/volume/kept-mounts.ts';
import type { Facts } from '../../../shared/project/plan/facts.ts';
import { retiredText } from '../../../shared/reasons/text.ts';
import { CONTENT_PATH } from '../../../shared/shipped/archive.ts';
import { kindOf } from '../../model/services/releases.ts';
import {
  identityOf,
  identityRecord,
  transferredData,
} from '../../model/volumes/locations/identity.ts';
import { locationActions } from '../../model/volumes/locations/records.ts';
import { mountsSource, retiredMounts, touches, waitsAt } from '../../safety/retired-data.ts';
import { removeAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { specOf } from './history.ts';
import { type Entry, type Refusal, refusalOf } from './plan.ts';
import { keptDataFindings } from './plan-facts.ts';
import type { StorageStates } from './sources.ts';

const MAX_RETIRED = 32;

/** The identities that a transaction writes, by name. The value of a removed one is undefined. */
class Identities {
  readonly #view: ReadView;
  readonly #changed = new Map<string, DataIdentity | undefined>();

  constructor(view: ReadView) {
    this.#view = view;
  }

  get(name: string): DataIdentity | undefined {
    return this.#changed.has(name) ? this.#changed.get(name) : identityOf(this.#view, name);
  }

  set(name: string, identity: DataIdentity | undefined): void {
    this.#changed.set(name, identity);
  }

  /** Removes a source from the retired copies of an identity. */
  reinstate(name: string, source: string): void {
    const identity = this.get(name);
    const retired = identity?.retired.filter((copy) => copy.source !== source) ?? [];
    if (identity && retired.length < identity.retired.length)
      this.set(name, { ...identity, retired });
  }

  actions(): StoreAction[] {
    const view = this.#view;
    const removed = [...this.#changed].flatMap(([name, now]) =>
      now ? [] : (identityOf(view, name) ?? []),
    );
    const written = [...this.#changed.values()].flatMap((one) => one ?? []);
    return [
      ...locationActions(written.map((one) => identityRecord(view, one))),
      ...removed
        .map((one) => identityRecord(view, one))
        .map(({ id, meta }) => removeAction('location', id, meta?.version)),
    ];
  }
}

/**
 * Returns the changes of identities that belong to the change of one service. An original is retired when the first
 * service gets its copy, so that a release that fails earlier leaves the stack as it was.
 */
export function identityActions(
  view: ReadView,
  release: Release,
  entry: ReleaseService,
  nowMs: number,
): StoreAction[] {
  const carries = takenBy(release, entry.name);
  const chosen = chosenOriginals(view, release, entry);
  if (carries.length + chosen.length === 0) return [];
  const identities = new Identities(view);
  for (const { identity, copy } of chosen) {
    // The carry inherits the other retired copies, and removes its own target from them.
    if (!carries.some(({ to }) => to?.source === copy.source))
      identities.reinstate(identity.name, copy.source);
  }
  for (const carry of carries) transfer(view, identities, release, carry, nowMs);
  return identities.actions();
}

/**
 * Returns a service's previous spec with the mounts that have received its data. A rollback of the service then returns
 * to the earlier image and settings, but keeps the current data.
 */
export function withCarriedMounts(
  release: Release,
  previous: ServiceSpec | undefined,
  current: ServiceSpec | undefined,
): ServiceSpec | undefined {
  const { task } = previous ?? {};
  if (!previous || !current || !task?.container) return previous;
  // The spec does not show an anonymous volume, even if its slot has kept it.
  const isOwnAnonymous = ({ source, service }: DataPlace) =>
    service === current.name && (source === '' || isAnonymousVolumeName(source));
  const targets = takenBy(release, current.name)
    .filter(
      ({ from }) =>
        from && ((from.source !== '' && touches(previous, from)) || isOwnAnonymous(from)),
    )
    .map(({ to }) => to?.source ?? '');
  const isTaken = (mount: Mount) => {
    const container = task.container && { ...task.container, mounts: [mount] };
    return targets.some((one) => mountsSource({ ...current, task: { ...task, container } }, one));
  };
  const taken = (current.task?.container?.mounts ?? []).filter(isTaken);
  if (taken.length === 0) return previous;
  const isFree = (path = '') => !taken.some(({ target }) => target === path);
  const container = {
    ...task.container,
    mounts: [...task.container.mounts.filter(({ target }) => isFree(target)), ...taken],
    // The shipped files of a former bind would cover the volume.
    secrets: task.container.secrets.filter(({ file }) => isFree(file?.name)),
  };
  // Only the new constraints keep a task on the node with a host path.
  const placement = targets.some(isHostPath) ? current.task?.placement : task.placement;
  return { ...previous, task: { ...task, container, placement } };
}

/**
 * Marks the retired copies that a release only leaves behind as unwritten. A failed release can leave services waiting at
 * such a copy, and their change to the current one loses nothing.
 */
export function withoutRetiredData(
  view: ReadView,
  entries: readonly Entry[],
  storage: StorageStates,
): StorageStates {
  const left = entries
    .flatMap(({ live }) => retiredMounts(view, live?.spec))
    .filter(({ identity, copy: { source } }) =>
      entries.every(
        ({ live, spec }) =>
          !mountsSource(live?.spec, source) ||
          (waitsAt(view, { spec: live?.spec }, source) &&
            (!spec || mountsSource(spec, identity.name) || mountsSource(spec, source))),
      ),
    );
  return new Map([...storage, ...left.map(({ copy }) => [copy.source, 'unwritten'] as const)]);
}

function takenBy({ carries }: Release, name: string): DataCarry[] {
  return carries.filter(({ phase, takers }) => phase === CarryPhase.DONE && takers.includes(name));
}

/**
 * Returns why services should not begin to mount a retired copy. The plan itself judges one that takes the path of its
 * current copy. `deleted` has the copies that no longer exist. `carried` has the facts of a release with `keepData`, whose
 * targets get other content.
 */
export function retiredReturns(
  view: ReadView,
  entries: readonly Entry[],
  deleted: ReadonlySet<string>,
  carried?: Facts,
) {
  const added = entries.flatMap((entry) =>
    (entry.action === 'keep' ? [] : retiredMounts(view, entry.spec))
      .filter(({ copy }) => !deleted.has(copy.source))
      .filter(({ copy }) => !waitsAt(view, { spec: entry.live?.spec }, copy.source))
      .map((mount) => ({ entry, ...mount })),
  );
  if (added.length === 0) return [];
  // The plan does not refuse other storage for a renamed service.
  const replaced = keptDataFindings(view, entries, {})
    .filter((one) => one.code === 'data-carried' || one.code === 'data-replaced')
    .filter((one) => one.code === 'data-replaced' || one.former === one.service);
  const filled = (carried ? keptDataFindings(view, entries, carried) : []).flatMap((one) =>
    one.code === 'data-carried' ? one.to.name : [],
  );
  return added.flatMap(({ entry, copy: { source }, identity: { name } }) =>
    filled.includes(source) ||
    replaced.some(({ from, to }) => from.name === name && to.name === source)
      ? []
      : { entry, name, text: retiredText(source, name) },
  );
}

export function retiredRefusals(...facts: Parameters<typeof retiredReturns>): Refusal[] {
  return retiredReturns(...facts).map(({ entry, name, text }) =>
    refusalOf(
      entry,
      `${text}. Mount ${name} instead, or add --allow-destructive to use the earlier data`,
    ),
  );
}

/** Returns the retired copies to which a service returns on purpose, because the plan or a flag has allowed that. */
function chosenOriginals(
  view: ReadView,
  release: Release,
  { specId, baseSpecId, serviceId }: ReleaseService,
) {
  if (!release.isReviewed && kindOf(release) !== 'undo') return [];
  const [spec, service] = [specOf(view, specId), view.get('service', serviceId)];
  const next =
    spec && service ? { ...spec, task: withKeptMounts(spec.task, keptMountsOf(service)) } : spec;
  return retiredMounts(view, next).filter(
    ({ copy, identity: { name } }) =>
      (release.isReviewed && !touches(specOf(view, baseSpecId), copy)) ||
      release.services.some(
        (one) =>
          mountsSource(specOf(view, one.baseSpecId), name) &&
          !mountsSource(specOf(view, one.specId), name),
      ),
  );
}

function transfer(
  view: ReadView,
  identities: Identities,
  release: Release,
  carry: DataCarry,
  nowMs: number,
): void {
  const { from, to } = carry;
  if (from === undefined || to === undefined) return;
  const name = to.source;
  for (const other of transferredData(view)) identities.reinstate(other.name, name);
  if (from.source === '') return;
  const copy = retiredCopy(view, release, { ...carry, from, to }, nowMs);
  const origin = identities.get(from.source);
  const own =
    identities.get(name) ?? DataIdentity.fromPartial({ name, writerIds: origin?.writerIds ?? [] });
  const isSame = (one: RetiredCopy) => one.source === copy.source && one.subpath === copy.subpath;
  const nodeIds = [...new Set([...(own.retired.find(isSame)?.nodeIds ?? []), ...copy.nodeIds])];
  const isMoved = !copy.isShared && isWhole(from);
  const inherited = (isMoved ? (origin?.retired ?? []) : []).map((one) => ({
    ...one,
    services: [...new Set([...one.services, ...copy.services])],
    hasSameFiles: one.hasSameFiles && copy.hasSameFiles,
  }));
  const retired = [...own.retired, ...inherited].filter((one) => !isSame(one));
  if (isMoved) identities.set(from.source, undefined);
  identities.set(name, {
    ...own,
    stack: release.stack,
    retired: [...retired, { ...copy, nodeIds }].slice(-MAX_RETIRED),
  });
}

function retiredCopy(
  view: ReadView,
  release: Release,
  { from, to, nodeId, writers, takers }: DataCarry & Readonly<{ from: DataPlace; to: DataPlace }>,
  retiredAtMs: number,
): RetiredCopy {
  const { source, subpath } = from;
  const next = new Map(release.services.map(({ name, specId }) => [name, specOf(view, specId)]));
  const outside = [...view.all('service')].filter(({ spec }) => !next.has(spec?.name ?? ''));
  const specs = [...next.values(), ...outside.map(({ spec }) => spec)];
  const record = view.byKey('location', 'volume', source).find((one) => one.nodeId === nodeId);
  return {
    source,
    subpath,
    nodeIds: [nodeId],
    services: [...new Set([...writers, ...takers])],
    isShared: specs.some((spec) => touches(spec, from)),
    isWhole: isWhole(from),
    hasSameFiles: isWhole(from) && isWhole(to),
    dataKey: record ? dataKeyOf(record) : '',
    retiredAtMs,
  };
}

/** Reports whether a place has all files of its volume. The volume of a bind has them in one directory. */
function isWhole({ source, subpath }: DataPlace): boolean {
  return subpath === '' || (isBindVolumeName(source) && subpath === CONTENT_PATH);
}
