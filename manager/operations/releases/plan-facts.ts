// Collects the facts for the plan of `shared/project/plan` that only the managers know, and checks that plan again.

import type { Caller } from '../../../shared/access/caller.ts';
import { can } from '../../../shared/access/can.ts';
import type { ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import type {
  Deployment,
  EarlierSpec,
  FormerVolume,
  PlanFacts,
  ServiceCopy,
} from '../../../shared/gen/shoal/v1/releases.ts';
import { VERSION_OF_LABEL } from '../../../shared/labels/names.ts';
import { followsLoad } from '../../../shared/model/autoscale/labels.ts';
import { secretNamesOf, withoutVersion } from '../../../shared/model/secret/versions.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { isHostPath } from '../../../shared/model/volume/bind-paths.ts';
import { boundServices } from '../../../shared/model/volume/copy-records.ts';
import type { Facts, Transition } from '../../../shared/project/plan/facts.ts';
import type { Finding } from '../../../shared/project/plan/findings.ts';
import { copiesInQuestion } from '../../../shared/project/plan/group-copies.ts';
import { refusedFindings } from '../../../shared/project/plan/json-facts.ts';
import { placesOf } from '../../../shared/project/plan/places.ts';
import { planChanges, storageInQuestion } from '../../../shared/project/plan/plan.ts';
import { rotatedSecrets } from '../../../shared/project/plan/rotated-secrets.ts';
import { viewOfStored } from '../../../shared/project/plan/stored-view.ts';
import { supports } from '../../../shared/version-gates/support.ts';
import { localEnd, transferDenial } from '../../api/control/permissions/transfers.ts';
import { concealedSpec } from '../../api/control/reads/conceal.ts';
import { redactServiceSpec } from '../../api/control/reads/redact.ts';
import { countedSpec } from '../../api/control/services/scaled-replicas.ts';
import type { ReadView } from '../../store/types.ts';
import { subjectOfSpec } from './changes.ts';
import { keptVolumesOf, withMountsOfTasks } from './kept-mounts.ts';
import { serviceCopies } from './left-copies.ts';
import type { Entry } from './plan.ts';
import { versionsOf } from './restored-spec.ts';
import { isCopyKey, localSources, type StorageStates } from './sources.ts';

type Rules = Readonly<{ storage: StorageStates; allowsEmpty: boolean; keepsData: boolean }>;

/** Returns the changes for which a release needs `allowDestructive`. */
export function destructiveFindings(
  view: ReadView,
  caller: Caller,
  entries: readonly Entry[],
  { storage, allowsEmpty, keepsData }: Rules,
): Finding[] {
  const facts = {
    storage,
    keepsData,
    rotatedSecrets: rotatedAmong(view, entries),
    deniedSources: deniedAmong(view, caller, entries),
    volumeCopies: copiesOf(view, entries, storage),
    keptVolumes: keptVolumesOf(entries),
    keepsWrittenVolumes: keepsWrittenVolumes(view),
  };
  return refusedFindings(planChanges(transitionOf(entries), facts), facts, allowsEmpty);
}

/** Returns the plan of a release with `keepData`. */
export function keptDataFindings(
  view: ReadView,
  entries: readonly Entry[],
  facts: Facts,
): Finding[] {
  return planChanges(transitionOf(entries), {
    ...facts,
    keptVolumes: keptVolumesOf(entries),
    keepsWrittenVolumes: keepsWrittenVolumes(view),
    keepsData: true,
  });
}

/** Returns the facts that only the client of a deployment knows. */
export function factsOfDeployment(
  entries: readonly Entry[],
  { watched, anonymousVolumes }: Deployment,
): Facts {
  const byService = Map.groupBy(anonymousVolumes, ({ service }) => service);
  return {
    leftOver: leftOverAmong(entries, watched),
    imageVolumes: new Map([...byService].map(([name, all]) => [name, all.map(({ path }) => path)])),
  };
}

/** Returns the services that stay, although the files no longer have them. */
export function leftOverAmong(entries: readonly Entry[], watched: readonly string[]): string[] {
  return entries.flatMap(({ name, action }) =>
    action === 'keep' && !watched.includes(name) ? name : [],
  );
}

/**
 * Returns the sources whose states on the nodes can change the plan. A volume with a driver or with options is omitted,
 * because its data can exist although no node has the volume.
 */
export function sourcesInQuestion(entries: readonly Entry[], facts: Facts = {}): string[] {
  const specs = withMountsOfTasks(entries).flatMap(({ live, spec }) =>
    [live?.spec ?? [], spec ?? []].flat(),
  );
  const local = new Set(specs.flatMap(localSources));
  if (local.size === 0) return [];
  const known = { ...facts, keptVolumes: keptVolumesOf(entries) };
  return storageInQuestion(transitionOf(entries), known).filter((name) => local.has(name));
}

/** Returns the entries of the services that the caller is allowed to read. */
export function readableEntries(caller: Caller, entries: readonly Entry[]): Entry[] {
  return entries.filter(({ live, spec }) => can(caller, 'read', subjectOfSpec(live?.spec ?? spec)));
}

/** Returns the facts about the changes in `entries`, in the form in which a client receives them. */
export function factsFor(
  view: ReadView,
  caller: Caller,
  entries: readonly Entry[],
  storage: StorageStates,
  earlier: readonly EarlierSpec[],
  isRollback: boolean,
): PlanFacts {
  const updated = new Set(entries.flatMap(({ name, action }) => (action === 'update' ? name : [])));
  return {
    storage: Object.fromEntries([...storage].filter(([name]) => !isCopyKey(name))),
    rotatedSecrets: [...rotatedAmong(view, entries)],
    earlierSpecs: earlier
      .filter(({ spec }) => updated.has(spec?.name ?? ''))
      .map((one) => ({ ...one, spec: concealedSpec(view, caller, redactServiceSpec(one.spec)) })),
    envFiles: undefined,
    formerVolumes: [],
    deniedSources: deniedAmong(view, caller, entries),
    volumeCopies: copiesOf(view, entries, storage),
    keptVolumes: keptVolumesOf(entries),
    keepsWrittenVolumes: keepsWrittenVolumes(view),
    keptCounts: entries.flatMap((entry) => (keepsCount(entry, isRollback) ? entry.name : [])),
  };
}

/** A node without a description has never connected, so it has no tasks. */
function keepsWrittenVolumes(view: ReadView): boolean {
  return [...view.all('node')].every(
    ({ description }) => description === undefined || supports(description.features, 'format-3'),
  );
}

/** Reports whether the autoscaler's count stays in force. A rollback never sets the count of an autoscaled service. */
function keepsCount({ live, spec }: Entry, isRollback: boolean): boolean {
  if (live?.spec === undefined || spec === undefined || !followsLoad(spec)) return false;
  const isExplicit = spec.mode?.$case === 'replicated' && spec.mode.value.replicas !== undefined;
  const counted = countedSpec(spec, live, isExplicit && !isRollback);
  return replicasOf(counted.spec) === replicasOf(live.spec);
}

/** Returns the local volumes that the services which `entries` create have used before they were removed. */
export function formerVolumesOf(view: ReadView, entries: readonly Entry[]): FormerVolume[] {
  const created = new Set(entries.flatMap(({ name, action }) => (action === 'create' ? name : [])));
  if (created.size === 0) return [];
  return [...view.all('location')]
    .filter(({ nodeId, volume }) => nodeId !== '' && !isHostPath(volume))
    .flatMap((copy) =>
      boundServices(copy)
        .filter((name) => created.has(name))
        .map((service) => ({ service, volume: copy.volume })),
    );
}

/** Returns the copies that a release can join or leave. */
function copiesOf(
  view: ReadView,
  entries: readonly Entry[],
  storage: StorageStates,
): ServiceCopy[] {
  return [...copiesInQuestion(transitionOf(entries))].flatMap((one) =>
    serviceCopies(view, entries, storage, one),
  );
}

/** Returns the local volumes and host paths of the services that the caller is not allowed to copy from or to. */
function deniedAmong(view: ReadView, caller: Caller, entries: readonly Entry[]): string[] {
  if (caller.role === 'admin') return [];
  const { before, after } = transitionOf(entries);
  const names = [...before, ...after]
    .flatMap(placesOf)
    .flatMap(({ storage: { kind, name } }) =>
      kind === 'volume' || kind === 'host-path' ? name : [],
    );
  return [...new Set(names)].filter((name) => transferDenial(view, caller, [localEnd(name)]));
}

function transitionOf(entries: readonly Entry[]): Transition {
  const views = (specs: readonly (ServiceSpec | undefined)[]) =>
    specs.flatMap((spec) => (spec ? viewOfStored(spec) : []));
  return {
    before: views(entries.map(({ live }) => live?.spec)),
    after: views(entries.map(({ action, live, spec }) => (action === 'keep' ? live?.spec : spec))),
  };
}

/** Returns the secrets of the changed services whose content `secret rotate` has replaced. */
function rotatedAmong(view: ReadView, entries: readonly Entry[]): Set<string> {
  const names = new Set(
    entries.flatMap(({ action, spec }) => (action !== 'keep' && spec ? secretNamesOf(spec) : [])),
  );
  const originalOf = (name: string) =>
    view.byName('secret', name)?.spec?.labels[VERSION_OF_LABEL] ?? withoutVersion(name);
  const versions = [...new Set([...names].map(originalOf))]
    .flatMap((original) => versionsOf(view, 'secret', original))
    .flatMap(({ spec }) => spec ?? []);
  return new Set([...rotatedSecrets(versions)].filter((name) => names.has(name)));
}
