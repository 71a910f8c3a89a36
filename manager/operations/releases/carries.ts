// Plans the copies with which a release carries data over to the volumes that take its paths.

import type { Caller } from '../../../shared/access/caller.ts';
import { denialReason } from '../../../shared/access/can.ts';
import { type ErrorCode, ShoalError } from '../../../shared/errors.ts';
import {
  CarryPhase,
  DataCarry,
  type DataPlace,
  type Release,
  type ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { CreateReleaseRequest } from '../../../shared/gen/shoal/v1/releases.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { isOneOff } from '../../../shared/model/service/one-off.ts';
import { isOnNode } from '../../../shared/model/service/task-state.ts';
import { isHostPath, isWithin } from '../../../shared/model/volume/bind-paths.ts';
import { hasCacheVolumes } from '../../../shared/model/volume/classify.ts';
import { isAnonymousVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { taskSpecOf } from '../../../shared/model/volume/kept-mounts.ts';
import { absolutePath } from '../../../shared/project/compose/paths.ts';
import { isWholeVolume } from '../../../shared/project/plan/carries.ts';
import type { Facts } from '../../../shared/project/plan/facts.ts';
import type { Finding } from '../../../shared/project/plan/findings.ts';
import { findingText } from '../../../shared/project/plan/text.ts';
import { isAvailabilityRefusal } from '../../../shared/reasons/read.ts';
import { retiredText } from '../../../shared/reasons/text.ts';
import { isSuperseded } from '../../../shared/volumes/retired-copies.ts';
import { localEnd, transferDenial } from '../../api/control/permissions/transfers.ts';
import { isTemplate } from '../../api/control/validation/mounts.ts';
import { isDown, meets } from '../../model/nodes/node-state.ts';
import { hostnameOf } from '../../model/volumes/claims.ts';
import { identityOf } from '../../model/volumes/locations/identity.ts';
import { slotCount } from '../../model/volumes/locations/slot-volumes.ts';
import { isActive } from '../../model/volumes/locations/volume-set.ts';
import { replacementObstacle } from '../../model/volumes/replacements.ts';
import { grantStop } from '../../safety/grant.ts';
import { retiredMounts, waitsAt } from '../../safety/retired-data.ts';
import { unfinishedText } from '../../safety/transfer-stop.ts';
import { type Data, dataOf, overlap, sourcesOf } from '../../safety/written-data.ts';
import { updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import {
  anonymousTask,
  hasRecord,
  lastStarted,
  type Site,
  sitesOf,
  storageAt,
} from './carry-sites.ts';
import { subjectOfSpec } from './changes.ts';
import { historyOf, specsOf } from './history.ts';
import { withMountsOfTasks } from './kept-mounts.ts';
import { type Entry, type Refusal, refusalOf } from './plan.ts';
import { keptDataFindings } from './plan-facts.ts';
import { usableNodes } from './rollback-checks.ts';

/** The data that the service `former` has at a path goes to the storage that `service` gets there. */
type Replacement = Pick<Finding<'data-carried'>, 'service' | 'former' | 'path'>;

type CarryRequest = Pick<CreateReleaseRequest, 'stack' | 'allowDestructive' | 'allowDowntime'>;

type CarryRules = Readonly<{
  /** The user on whose behalf the data is copied. */
  caller: Caller;
  /** The stack's releases, newest first. */
  history: readonly Release[];
  /** If true, a target is renamed even if its data is not known to be outdated. */
  allowsDestructive: boolean;
  allowsDowntime: boolean;
}>;

export type Carried = Readonly<{ entries: Entry[]; carries: DataCarry[]; refusals: Refusal[] }>;

/** Returns the carries on which the leader works now. They have the same phase. */
export function activeCarries({ carries }: Release): DataCarry[] {
  if (carries.some(({ failure }) => failure !== undefined)) return [];
  const phases = [CarryPhase.PENDING, CarryPhase.STOPPING, CarryPhase.STAGED];
  const open = carries.filter(({ phase, isDue }) => phase !== CarryPhase.STAGED || isDue);
  const phase = phases.find((one) => open.some((carry) => carry.phase === one));
  return open.filter((carry) => carry.phase === phase);
}

/** Returns the actions that change some carries of a release. */
export function carryActions(
  release: Release,
  changed: readonly DataCarry[],
  change: Partial<DataCarry>,
): StoreAction[] {
  const carries = release.carries.map((one) =>
    changed.some(({ id }) => id === one.id) ? { ...one, ...change } : one,
  );
  return [updateAction('release', { ...release, carries })];
}

/** Plans the carries of a request with `keepData`. A renamed service whose data cannot be copied is refused too. */
export function requestedCarries(
  view: ReadView,
  caller: Caller,
  entries: readonly Entry[],
  facts: Facts,
  { stack, allowDestructive, allowDowntime }: CarryRequest,
): Carried {
  const findings = keptDataFindings(view, entries, facts);
  const replacements = findings.filter((finding) => finding.code === 'data-carried');
  const carried = planCarries(view, entries, replacements, {
    caller,
    history: historyOf(view, stack),
    allowsDestructive: allowDestructive === true,
    allowsDowntime: allowDowntime,
  });
  const renamed = (allowDestructive ? [] : findings).flatMap((finding) => {
    if (finding.code !== 'service-renamed') return [];
    const entry = entries.find(({ name }) => name === finding.service);
    return entry ? refusalOf(entry, findingText(finding)) : [];
  });
  const refusals = [...renamed, ...carried.refusals];
  const carries: DataCarry[] = [];
  for (const carry of carried.carries) {
    const entry = entries.find(({ name }) => name === carry.to?.service);
    const reason = hiddenCopyText(view, carry, facts);
    if (entry && reason) refusals.push(refusalOf(entry, reason));
    else carries.push(carry);
  }
  return { ...carried, carries, refusals };
}

/** Returns why a carry must not replace the current copy of its target on another node. The copying node cannot check that. */
function hiddenCopyText(view: ReadView, carry: DataCarry, { storage }: Facts): string | undefined {
  const { to, nodeId, owners, setsAside } = carry;
  if (to === undefined || setsAside || owners.length === 0) return undefined;
  const home = view
    .byKey('location', 'volume', to.source)
    .find((one) => one.nodeId !== nodeId && view.get('node', one.nodeId) !== undefined);
  const state = storage?.get(to.source);
  if (home === undefined || state === 'missing' || state === 'unwritten') return undefined;
  const content = state === 'written' ? 'already has' : 'has not been checked, and can have';
  return occupiedText(view, { ...carry, nodeId: home.nodeId }, content);
}

export function occupiedText(
  view: ReadView,
  { to, path, nodeId }: DataCarry,
  content = 'already has',
): string {
  return `its data at ${path} cannot be copied: ${placeText(to)} on ${hostnameOf(view, nodeId)} ${content} other data. To use that data instead, replace --keep-data with --allow-destructive. To set it aside and then copy, pass both flags`;
}

/**
 * Returns one carry for each node and volume. They get their ids when the release is recorded. A service that gives up its data is removed without delay, because it must
 * not run again.
 */
export function planCarries(
  store: ReadView,
  planned: readonly Entry[],
  replacements: readonly Replacement[],
  rules: CarryRules,
): Carried {
  const entries = withMountsOfTasks(planned, replacements);
  const carries: DataCarry[] = [];
  const refusals: Refusal[] = [];
  const keyOf = ({ service, former, path }: Replacement) => JSON.stringify([service, former, path]);
  for (const replacement of new Map(replacements.map((one) => [keyOf(one), one])).values()) {
    const [former, taker] = [replacement.former, replacement.service].map((name) =>
      entries.find((entry) => entry.name === name),
    );
    if (former === undefined || taker === undefined) continue;
    const parties = { former, taker, path: replacement.path };
    const refuse = (why: string, code: ErrorCode = 'failed-precondition') => {
      const message = `its data at ${replacement.path} cannot be copied: ${why}`;
      refusals.push({ entry: taker, error: new ShoalError(code, message) });
    };
    // The other refusals describe the state of the storage, so they require the permission to mount it.
    const ofStorage = storageDenial(store, rules.caller, parties);
    if (ofStorage !== undefined) {
      refuse(ofStorage, 'permission-denied');
      continue;
    }
    const own = carriesOf(store, entries, parties);
    if (typeof own === 'string') {
      refuse(own);
      continue;
    }
    const denial = own.map((carry) => carryDenial(store, rules.caller, carry)).find(Boolean);
    const problem = denial ?? conflictOf(store, entries, own, carries);
    if (problem !== undefined) {
      refuse(problem, denial ? 'permission-denied' : 'failed-precondition');
      continue;
    }
    // These carries are still planned, so that one refusal names every flag that they need.
    const downtime = !rules.allowsDowntime && downtimeOf(store, entries, [...carries, ...own]);
    if (downtime) refuse(downtime);
    for (const carry of own) {
      const setsAside =
        rules.allowsDestructive ||
        isRetired(store, carry.from?.source, carry.to?.source) ||
        isOutdated(store, rules.history, carry.to);
      add(carries, { ...carry, setsAside });
    }
  }
  const writers = new Set(carries.flatMap((one) => one.writers));
  return {
    entries: planned.map((one) => (writers.has(one.name) ? { ...one, isDeferred: false } : one)),
    carries,
    refusals,
  };
}

/** Returns the permission that a user lacks to mount the source or the target of a carry, or to stop its other writers. */
export function carryDenial(view: ReadView, caller: Caller, carry: DataCarry): string | undefined {
  const { from, to, path, sharers } = carry;
  // The node copies the volume that the task has at the path. An earlier spec can have mounted a named one there.
  const ofTask = (anonymousTask(view, carry)?.spec?.container?.mounts ?? []).filter(
    ({ target }) => isTemplate(target) || absolutePath('/', target) === path,
  );
  const named = [from, to].flatMap((place) => (place?.source ? localEnd(place.source) : []));
  const stopped = sharers.flatMap((name) => view.byName('service', name)?.spec ?? []);
  return (
    transferDenial(view, caller, [...ofTask, ...named]) ??
    stopped.map((spec) => denialReason(caller, 'change', subjectOfSpec(spec))).find(Boolean)
  );
}

/** Returns the replacements with which an undo keeps the writes that the failed release's tasks have accepted. */
export function reversedReplacements(view: ReadView, failed: Release): Replacement[] {
  return failed.carries.flatMap(({ phase, from, to, path, nodeId }) => {
    const service = view.byName('service', to?.service ?? '');
    if (phase !== CarryPhase.DONE || !from?.source || !to || !service) return [];
    const task = lastStarted(view, service.id, to.slot, nodeId);
    // Unless steps are outstanding, a task with the new spec can start before the undo has replaced it.
    const usesTarget = [task?.spec, service.preStart ? undefined : taskSpecOf(service)].some(
      (one) =>
        service.spec &&
        one &&
        storageAt({ ...service.spec, task: one }, path, to.slot).name === to.source,
    );
    return usesTarget ? { service: from.service, former: to.service, path } : [];
  });
}

/**
 * Returns the other changes of storage in an undo, which can include those of earlier releases that did not finish. The
 * data goes back to the original of a carry. Other storage has data of its own, so that the later writes stay behind.
 */
export function otherReturns(view: ReadView, failed: Release, entries: readonly Entry[]) {
  const changes = keptDataFindings(view, entries, {})
    .filter((finding) => finding.code === 'data-carried' || finding.code === 'data-replaced')
    .filter(({ from }) => !failed.carries.some(({ to }) => to?.source === from.name));
  const replacements = changes
    .filter((finding) => finding.code === 'data-carried')
    .filter(({ from, to }) => isRetired(view, from.name, to.name));
  const warnings = changes
    .filter((one) => one.from.kind !== 'temporary' && !replacements.some((other) => other === one))
    .map(
      ({ service, path, from }) =>
        `${service} returns to its earlier volume at ${path}, and its later writes stay in ${from.name}`,
    );
  return { replacements, warnings };
}

/** Returns a text such as `volume shop_db to volume shop_data on h2`. */
export function carryText(view: ReadView, { from, to, nodeId }: DataCarry): string {
  return `${placeText(from)} to ${placeText(to)} on ${hostnameOf(view, nodeId)}`;
}

export function setAsideText(view: ReadView, { to, nodeId }: DataCarry): string {
  return `${to?.service}: the earlier content of ${placeText(to)} on ${hostnameOf(view, nodeId)} is kept as ${to?.source}-outdated-TIME, with the time of the copy, until you remove it`;
}

export function placeText(place: DataPlace | undefined): string {
  const { source = '' } = place ?? {};
  if (source === '') return 'the anonymous volume';
  return `${isHostPath(source) ? 'host path' : 'volume'} ${source}`;
}

type Parties = Readonly<{ former: Entry; taker: Entry; path: string }>;

/** Returns the permission that a user lacks to mount the old or the new storage of the first slot. */
function storageDenial(view: ReadView, caller: Caller, { former, taker, path }: Parties) {
  const names = [former.live?.spec, taker.spec].flatMap(
    (spec) => (spec && storageAt(spec, path, 1).name) || [],
  );
  return transferDenial(view, caller, names.map(localEnd));
}

/** Returns the carries of one replacement, or why there can be none. */
function carriesOf(
  view: ReadView,
  entries: readonly Entry[],
  { former, taker, path }: Parties,
): DataCarry[] | string {
  const [live, before, after] = [former.live, former.live?.spec, taker.spec];
  if (live === undefined || before === undefined || after === undefined) return [];
  const count = Math.max(1, slotCount(after) ?? 1);
  const differs = (spec: ServiceSpec, slot: number) =>
    storageAt(spec, path, slot).name !== storageAt(spec, path, 1).name;
  // A slot that has not written to its anonymous volume has none to copy.
  const isKept = live.keptMounts?.mounts.some(({ target }) => target === path) ?? false;
  const exists = ({ source }: Site) =>
    !isKept ||
    !isAnonymousVolumeName(source) ||
    view.byKey('location', 'volume', source).length > 0;
  // The volumes of removed slots stay as they are, unless each slot has its own target.
  const sites = sitesOf(view, live, path, count)
    .filter(exists)
    .filter(({ slot }) => slot <= count || !differs(before, slot) || differs(after, slot));
  if (sites.length === 0)
    return `no task shows which node has it. Start ${former.name} with its current mounts first, or add --allow-destructive instead of --keep-data`;
  const retired = retiredMounts(view, before).find(({ copy }) =>
    sites.some(({ source }) => source === copy.source),
  );
  if (retired !== undefined) {
    const { copy, identity } = retired;
    return `${retiredText(copy.source, identity.name)}. Deploy ${former.name} with ${identity.name} first, or choose the earlier data with "shoal volume use ${copy.source} ${hostnameOf(view, copy.nodeIds[0] ?? '')}"`;
  }
  const problem = sites.map((site) => siteProblem(view, site, sites, taker, path)).find(Boolean);
  if (problem !== undefined) return problem;
  return sites.map(({ slot, nodeId }) => {
    const [old, next] = [storageAt(before, path, slot), storageAt(after, path, slot)];
    const isWhole = isWholeVolume(old, next);
    const from = {
      source: old.name,
      subpath: isWhole ? '' : old.subpath,
      service: former.name,
      slot,
    };
    const to = {
      source: next.name,
      subpath: isWhole ? '' : next.subpath,
      service: taker.name,
      slot,
    };
    const writes = (spec: ServiceSpec | undefined) => writesTo(spec, from);
    const writing = entries.filter((one) => one === former || writes(one.live?.spec));
    const isSharer = (one: Entry) => one !== former && writes(one.spec);
    const takers = entries.filter(({ spec }) => mountOf(spec, to.source) !== undefined);
    return DataCarry.fromPartial({
      ...{ nodeId, from, to, path },
      writers: namesOf(writing.filter((one) => !isSharer(one))),
      sharers: namesOf(writing.filter(isSharer)),
      takers: namesOf([...new Set([taker, ...takers])]),
      owners: hasRecord(after, to.source, slot) ? [taker.name] : [],
      labels: mountOf(after, to.source)?.volume?.labels ?? {},
    });
  });
}

/** Returns why the data cannot be copied on its node, or why the next task would not start there. */
function siteProblem(
  view: ReadView,
  site: Site,
  all: readonly Site[],
  { live, spec }: Entry,
  path: string,
) {
  const { slot, nodeId, source, isMoving } = site;
  const [node, name] = [view.get('node', nodeId), hostnameOf(view, nodeId)];
  if (node === undefined || isDown(node)) return `${name} has it, and is down. Wait for that node`;
  const replacing = replacementObstacle(view, [{ volume: source }]);
  if (replacing !== undefined) return `${replacing}. Try again when that has ended`;
  if (isMoving) return `volume ${source} is being moved. Try again when the move has ended`;
  const limit = view.cluster()?.spec?.taskHistoryLimit;
  if (source === '' && (limit === 0 || limit === 1))
    return 'the anonymous volume would be deleted when its task stops. Run "docker swarm update --task-history-limit 5" first';
  if (spec === undefined || hasRecord(spec, storageAt(spec, path, slot).name, slot))
    return undefined;
  const constraints = spec.task?.placement?.constraints ?? [];
  if (!meets(constraints, node))
    return `it is on ${name}, which does not meet the new constraints or lacks the new bind source. Change the mount and the placement in separate deployments, and create a host path on ${name} first`;
  const usable = usableNodes(view, constraints);
  if (!usable.includes(node)) return `it is on ${name}, which accepts no tasks. Activate that node`;
  // Without a record, only the history of its slot returns a task to the node.
  const returns = live !== undefined && !hasCacheVolumes(spec.labels);
  if (slot === 0 || returns || usable.length === 1) return undefined;
  const isSpread = live === undefined && all.some((other) => other.nodeId !== nodeId);
  const remedy = isSpread
    ? 'Change the mount first, and rename the service in a later deployment'
    : `Add the constraint node.hostname==${name}`;
  return `the new tasks could start on another node than ${name}. ${remedy}, or add --allow-destructive instead of --keep-data`;
}

/** Returns why the carries of one replacement conflict with each other, with earlier ones, or with other services. */
function conflictOf(
  view: ReadView,
  entries: readonly Entry[],
  own: readonly DataCarry[],
  earlier: readonly DataCarry[],
): string | undefined {
  const stack = entries.map(({ spec }) => spec?.labels[STACK_LABEL]).find(Boolean);
  const others = [...view.all('service')].flatMap(({ spec }) => spec ?? []);
  for (const { from, to, nodeId, owners } of own) {
    const rivals = [...earlier, ...own].filter((one) => one.to?.source === to?.source);
    if (rivals.some((one) => one.nodeId === nodeId && one.from?.source !== from?.source))
      return `${placeText(to)} would get the data of several volumes. Give each its own volume`;
    if (
      own.some((one) => owners.length > 0 && one.to?.source === to?.source && one.nodeId !== nodeId)
    )
      return 'several nodes have their own copy, and only one would remain. Change the volume and the number of replicas in separate deployments';
    const target = to?.source ?? '';
    const user = others.find((spec) => mountOf(spec, target) && !waitsAt(view, { spec }, target));
    if (user !== undefined) return `${user.name} already mounts ${placeText(to)}. Use another name`;
    const foreign = others.find(
      (spec) => spec.labels[STACK_LABEL] !== stack && writesTo(spec, from),
    );
    if (foreign !== undefined)
      return `${foreign.name}, which is not part of the stack, writes to it. Remove that service or its mount first`;
  }
  const { tasks } = stoppedBy(view, entries, [...earlier, ...own]);
  const oneOff = tasks.find((task) => isOneOff(task) && isOnNode(task));
  return oneOff && unfinishedText(oneOff);
}

/** Returns why carries need `--allow-downtime`. */
function downtimeOf(view: ReadView, entries: readonly Entry[], carries: readonly DataCarry[]) {
  const { names, tasks } = stoppedBy(view, entries, carries);
  const { refusal } = grantStop(view, 'update', tasks);
  return refusal && isAvailabilityRefusal(refusal)
    ? `all tasks of ${names.join(', ')} have to stop together, which leaves too few ready replicas. To accept that, add --allow-downtime`
    : undefined;
}

function stoppedBy(view: ReadView, entries: readonly Entry[], carries: readonly DataCarry[]) {
  const names = [...new Set(carries.flatMap((one) => [...one.writers, ...one.sharers]))];
  const tasks = entries
    .flatMap(({ name, live }) =>
      live && names.includes(name) ? [...view.tasksOfService(live.id)] : [],
    )
    .filter(isActive);
  return { names, tasks };
}

/** Reports whether the target of a carry is an original of its source, so that it has no data of its own. */
function isRetired(view: ReadView, from = '', to = ''): boolean {
  const retired = identityOf(view, from)?.retired ?? [];
  return retired.some((copy) => copy.source === to && isSuperseded(copy));
}

/** Adds a carry, or merges it with the one that makes the same copy. */
function add(carries: DataCarry[], carry: DataCarry): void {
  const index = carries.findIndex(
    ({ nodeId, to }) => nodeId === carry.nodeId && to?.source === carry.to?.source,
  );
  const same = carries[index];
  if (same === undefined) {
    carries.push(carry);
    return;
  }
  const union = (key: 'writers' | 'owners') => [...new Set([...same[key], ...carry[key]])];
  const writers = union('writers');
  const sharers = same.sharers.filter((name) => !writers.includes(name));
  carries[index] = { ...same, writers, sharers, owners: union('owners') };
}

/**
 * Reports whether the history shows that a target has only data that its source also has. That is the case for the source
 * of an earlier carry, and for the target of one that was interrupted, unless a service has mounted it since.
 */
function isOutdated(view: ReadView, history: readonly Release[], target: DataPlace | undefined) {
  const { source = '' } = target ?? {};
  for (const release of history) {
    const { carries, services } = release;
    const applied = namesOf(services.filter(({ action, applied }) => applied || action === 'keep'));
    const specs = specsOf(view, release);
    if (applied.some((name) => writesTo(specs.get(name), { source, subpath: '' }))) return false;
    const isCopied = ({ phase, from, to, writers }: DataCarry) =>
      (from?.source === source && writers.every((name) => applied.includes(name))) ||
      (phase >= CarryPhase.STOPPING && to?.source === source);
    if (carries.some(isCopied)) return true;
  }
  return false;
}

function writesTo(
  spec: ServiceSpec | undefined,
  { source, subpath }: Pick<DataPlace, 'source' | 'subpath'> = { source: '', subpath: '' },
): boolean {
  const data: Data = isHostPath(source)
    ? `path ${source}`
    : `volume ${[source, subpath].filter(Boolean).join('/')}`;
  return source !== '' && overlap(dataOf(spec), [data]) !== undefined;
}

/** Returns a mount of a volume, or of a host path or a directory in it. */
function mountOf(spec: ServiceSpec | undefined, source: string) {
  return spec?.task?.container?.mounts.find((mount) =>
    sourcesOf(spec, mount).some((one) =>
      mount.type === 'bind' ? isWithin(source, absolutePath('/', one)) : one === source,
    ),
  );
}

const namesOf = (all: readonly Readonly<{ name: string }>[]) => all.map(({ name }) => name);
