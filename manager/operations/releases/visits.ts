// Visits a stack's addresses before and after a release.

import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import {
  type AddressResult,
  type PortConfig,
  type Release,
  type Service,
  type Task,
  TaskState,
  type Visit,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { PORT_PROBE_LABEL } from '../../../shared/labels/names.ts';
import { MAX_IMPORT_MS } from '../../../shared/model/http/stop-time.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { backendsOf } from '../../integrations/traffic/backends.ts';
import type { TrafficMonitor } from '../../integrations/traffic/monitor.ts';
import { targetsOf } from '../../integrations/traffic/targets.ts';
import { hasOutdatedPorts } from '../../model/routes/route-readiness.ts';
import { kindOf, stateOf } from '../../model/services/releases.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import type { ReadView } from '../../store/types.ts';
import {
  type Address,
  addressesOf,
  addressKey,
  failed,
  unchecked,
  type Visited,
  visitResult,
} from './address-results.ts';
import { observe } from './observe.ts';
import { releaseId } from './record.ts';

export type VisitDeps = Readonly<{
  store: ReadView;
  clock: Clock;
  traffic: Pick<TrafficMonitor, 'preview' | 'visit'>;
}>;

/** The addresses that have responded before a release. */
type Baseline = Pick<Release, 'workingAddresses' | 'respondingAddresses'>;

/** `visited` is set once all visits have ended, or one has failed the release. `warnings` are those that the release does not have yet. */
type VisitProgress = Readonly<{ visited: Visited | undefined; warnings: readonly string[] }>;

/** Sites use this status for maintenance and during their start, so it fails no release. */
const UNAVAILABLE = 503;
/** A proxy returns these statuses if its upstream does not listen. */
const GATEWAY_STATUSES = new Set([502, 504]);
const BROKEN_MS = 30_000;
const NOTICE_MS = 5_000;
const REPEAT_MS = 2_000;
/** A site that hangs must not delay its own repair. */
const PREVIEW_MS = 2_000;
/** A task can close the connection of a visit by exiting, which its node reports only afterwards. */
const EXIT_REPORT_MS = 500;
/** The longest wait for the allocator and the nodes to follow a change of ports. */
const PORT_CHANGE_MS = 5_000;
const NO_BASELINE: Baseline = { workingAddresses: [], respondingAddresses: [] };
const NO_TASKS = 'the service is scaled to zero';
const NO_PROBE = 'no node could send a probe';

/** A service that counts as ready, but has not opened a port yet. */
type Starter = Readonly<{ name: string; isImporting: boolean }>;

/** The visits since the services have become ready. `open` counts the addresses without a result. */
type Watch = {
  stop: AbortController;
  open: number;
  warnings: string[];
  results: Map<string, AddressResult>;
};

/**
 * The visits of one release on one leader. They run in the background, so a slow site delays no other stack. Only the
 * baseline is stored, so a new leader starts the 30 s again.
 */
export class ReleaseVisits {
  readonly #deps: VisitDeps;
  readonly #wake: () => void;
  #preview: { baseline?: Baseline } | undefined;
  #watch: Watch | undefined;
  #portChangeSinceMs: number | undefined;

  /** `wake` is called when a method may return another result. */
  constructor(deps: VisitDeps, wake: () => void) {
    this.#deps = deps;
    this.#wake = wake;
  }

  /** Returns the baseline that must be stored before the first change, `open` while it is determined, and otherwise `done`. */
  before(release: Release): Baseline | 'open' | 'done' {
    const { store } = this.#deps;
    const hasBegun = !isEmpty(release) || release.services.some((one) => one.applied);
    if (hasBegun || kindOf(release) === 'undo') return 'done';
    if (this.#preview === undefined) {
      const addresses = addressesOf(store, release);
      const isSkipped = addresses.length === 0;
      this.#preview = isSkipped ? { baseline: NO_BASELINE } : {};
      if (!isSkipped) void this.#findBaseline(release, addresses);
    }
    const { baseline } = this.#preview;
    if (baseline === undefined) return 'open';
    return isEmpty(baseline) ? 'done' : baseline;
  }

  /** Visits all addresses of a release whose services are ready. */
  after(release: Release): VisitProgress {
    const { store, clock } = this.#deps;
    // A change of only the ports is ready at once, but the allocator publishes them and the nodes check them later.
    const isChanging = () => hasUnallocatedPort(store, release) || hasUncheckedPort(store, release);
    if (this.#watch === undefined && isChanging()) {
      this.#portChangeSinceMs ??= clock.monotonicMs();
      if (clock.monotonicMs() - this.#portChangeSinceMs < PORT_CHANGE_MS)
        return { visited: undefined, warnings: [] };
    }
    this.#watch ??= this.#visitAll(release);
    const { open, warnings, results } = this.#watch;
    const isOver = open === 0 || results.values().some(({ severity }) => severity === 'failure');
    return {
      visited: isOver ? results : undefined,
      warnings: warnings.filter((text) => !release.warnings.includes(text)),
    };
  }

  /** Discards the results of `after`, because the release has ended or a service is no longer ready. */
  stop(): void {
    this.#watch?.stop.abort();
    this.#watch = undefined;
  }

  async #findBaseline({ stack, number }: Release, addresses: readonly Address[]): Promise<void> {
    const { store, clock, traffic } = this.#deps;
    // Only a successful release clears its baseline. Without it, a second attempt would accept what the first one broke.
    const before = (count: number) => store.get('release', releaseId(stack, number - count));
    const previous = before(1);
    // An undo stores no baseline, so one that has not succeeded leaves that of the release that it undoes.
    const isOpenUndo = previous && kindOf(previous) === 'undo' && stateOf(previous) !== 'deployed';
    const inherited = (isOpenUndo ? before(2) : previous) ?? NO_BASELINE;
    const working = new Set(inherited.workingAddresses);
    const responding = new Set(inherited.respondingAddresses);
    const ended = new AbortController();
    const visits = addresses.map(async ({ service, target }) => {
      const { status = 0, error } = (await traffic.preview(service, target, ended.signal)) ?? {};
      if (status === 0) return;
      (status < 400 && !error ? working : responding).add(target.key);
      responding.add(serviceKey(service));
    });
    await Promise.race([Promise.all(visits), sleepOrAbort(clock, PREVIEW_MS, ended.signal)]);
    ended.abort();
    const existing = new Set(
      addresses.flatMap(({ service, target }) => [target.key, serviceKey(service)]),
    );
    const among = (keys: ReadonlySet<string>) =>
      [...existing].filter((key) => keys.has(key)).sort();
    const respondingAddresses = among(responding);
    this.#preview = { baseline: { workingAddresses: among(working), respondingAddresses } };
    this.#wake();
  }

  #visitAll(release: Release): Watch {
    const watch: Watch = { stop: new AbortController(), open: 0, warnings: [], results: new Map() };
    const known = new Set([...release.workingAddresses, ...release.respondingAddresses]);
    for (const address of addressesOf(this.#deps.store, release)) {
      watch.open++;
      const { service, target } = address;
      // A service that has moved to another port must respond there. A further port can have another protocol.
      const hasMoved =
        target.port && known.has(serviceKey(service)) && targetsOf(service).length === 1;
      const visits =
        known.has(target.key) || hasMoved
          ? this.#repeatWhileBroken(release, address, watch)
          : this.#repeatWhileStarting(release, address, watch);
      void visits
        .then((result) => result && watch.results.set(addressKey(address), result))
        .finally(() => {
          watch.open--;
          this.#wake();
        });
    }
    return watch;
  }

  /**
   * Visits an address that has not responded before. A new site fails until its database has been initialized or its
   * upstream listens, which is not a fault of the site. Returns undefined if the watch is stopped.
   */
  async #repeatWhileStarting(
    release: Release,
    address: Address,
    watch: Watch,
  ): Promise<AddressResult | undefined> {
    const { store, clock, traffic } = this.#deps;
    const { signal } = watch.stop;
    const startMs = clock.monotonicMs();
    for (; !signal.aborted; await sleepOrAbort(clock, REPEAT_MS, signal)) {
      // An import can end during the visit, so one more visit follows its end.
      const starter = starterOf(store, release);
      const service = store.get('service', address.service.id);
      if (service === undefined || replicasOf(service.spec) === 0)
        return unchecked(address, NO_TASKS, 'none');
      const visit = await traffic.visit(service, address.target, signal);
      if (visit === undefined && hasBackend(store, service, address))
        return unchecked(address, NO_PROBE, 'warning');
      const waitedMs = clock.monotonicMs() - startMs;
      if (!visit?.status) {
        await sleepOrAbort(clock, EXIT_REPORT_MS, signal);
        // A further crash stops the watch, and the rules for crash loops then decide.
        if (waitedMs < BROKEN_MS && hasCrashed(store, release, service)) continue;
        // A server that hangs in its start can crash after the monitor period.
        if (waitedMs < BROKEN_MS && isNewlySilent(store, release, address)) {
          if (visit) announceWait(watch, silenceNotice(service, visit), waitedMs);
          continue;
        }
      }
      if (visit === undefined) return failed(address, 'no task is ready', 'warning');
      if (starter === undefined) return visitResult(address, visit);
      const { name, isImporting } = starter;
      const isExplained = isImporting ? visit.status >= 500 : GATEWAY_STATUSES.has(visit.status);
      if (!isExplained || waitedMs >= (isImporting ? MAX_IMPORT_MS : BROKEN_MS))
        return visitResult(address, visit);
      const notice = `${name} has not opened a port yet or listens only on localhost, so the release waits for the sites that may need it`;
      announceWait(watch, notice, waitedMs);
    }
    return undefined;
  }

  /** Visits an address that has responded before, or its replacement. Returns undefined if the watch is stopped. */
  async #repeatWhileBroken(
    release: Release,
    address: Address,
    watch: Watch,
  ): Promise<AddressResult | undefined> {
    const { store, clock, traffic } = this.#deps;
    const { signal } = watch.stop;
    const { target } = address;
    const name = address.service.spec?.name ?? '';
    const hasWorked = release.workingAddresses.includes(target.key);
    const past = release.respondingAddresses.includes(target.key)
      ? 'responded'
      : 'replaces an address that responded';
    const regression = `${hasWorked ? 'worked' : past} before this release, and has failed for ${BROKEN_MS / 1000} s`;
    let visitedAtMs = clock.monotonicMs();
    let brokenSinceMs: number | undefined;
    let notice: string | undefined;
    for (; !signal.aborted; await sleepOrAbort(clock, REPEAT_MS, signal)) {
      const service = store.get('service', address.service.id);
      if (service === undefined || replicasOf(service.spec) === 0)
        return unchecked(address, NO_TASKS, 'none');
      const sentAtMs = clock.monotonicMs();
      const visit = await traffic.visit(service, { ...target, isHttp: true }, signal);
      const nowMs = clock.monotonicMs();
      if (visit === undefined) {
        if (nowMs - visitedAtMs < BROKEN_MS) continue;
        if (!hasBackend(store, service, address))
          return failed(address, `${regression}: no task is ready`, 'failure');
        watch.warnings.push(
          `${name} worked before this release, and could not be visited afterwards: run "shoal service explain ${name}"`,
        );
        return unchecked(address, NO_PROBE, 'warning');
      }
      // The proxy returns 503 for a task on a failed node. Its replacement is visited again, so the release must not pass yet.
      const isInDoubt = visit.status === UNAVAILABLE && brokenSinceMs !== undefined;
      if (isInDoubt && nowMs - visitedAtMs < BROKEN_MS) continue;
      const isSilent = visit.status === 0;
      if (!isSilent && !(hasWorked && isBroken(visit))) return visitResult(address, visit);
      visitedAtMs = nowMs;
      brokenSinceMs ??= isSilent ? sentAtMs : nowMs;
      if (nowMs - brokenSinceMs >= BROKEN_MS) {
        const remedy =
          isSilent && target.port
            ? `. If the port no longer serves HTTP, set ${PORT_PROBE_LABEL}=false in "deploy.labels"`
            : '';
        return failed(address, `${regression}: ${visit.error}${remedy}`, 'failure', visit);
      }
      if (notice === undefined && nowMs - brokenSinceMs >= NOTICE_MS) {
        notice = `${name}: ${visit.address} ${isSilent ? 'does not respond' : `returns status ${visit.status}`}, so the release waits up to ${BROKEN_MS / 1000} s for it to work again`;
        watch.warnings.push(notice);
      }
    }
    return undefined;
  }
}

/** The key in a baseline for any address of a service. */
function serviceKey({ spec }: Service): string {
  return `service ${spec?.name}`;
}

/** Adds the notice of a wait once that has lasted for a few seconds. */
function announceWait({ warnings }: Watch, notice: string, waitedMs: number): void {
  if (waitedMs >= NOTICE_MS && !warnings.includes(notice)) warnings.push(notice);
}

function silenceNotice({ spec }: Service, { address }: Visit): string {
  return `${spec?.name}: ${address} does not respond, so the release watches its tasks for up to ${BROKEN_MS / 1000} s. If the port does not serve HTTP, set ${PORT_PROBE_LABEL}=false in "deploy.labels"`;
}

/**
 * Reports whether a deployment has changed the service of a silent port, and nothing suggests that the silence is normal. The
 * previous release can have accepted the silence, and a task without any port has already been awaited by its node.
 */
function isNewlySilent(view: ReadView, release: Release, { service, target }: Address): boolean {
  const { port } = target;
  const isChanged = release.services.some((one) => one.serviceId === service.id && one.applied);
  if (port === undefined || !isChanged || kindOf(release) !== 'deploy') return false;
  const previous = view.get('release', releaseId(release.stack, release.number - 1));
  const wasSilent = previous?.verdict?.addresses.some(
    (one) =>
      one.service === service.spec?.name &&
      one.publishedPort === port.publishedPort &&
      one.result === 'unchecked' &&
      one.visit !== undefined,
  );
  const isStarting = ({ desiredState, status }: Task) =>
    isWanted(desiredState) && status?.state === TaskState.RUNNING && !status.silent;
  return !wasSilent && replicaTasks(view, service.id).some(isStarting);
}

function isEmpty({ workingAddresses, respondingAddresses }: Baseline): boolean {
  return workingAddresses.length + respondingAddresses.length === 0;
}

/** Reports whether a response is a server error or a redirect loop. */
function isBroken({ status, error }: Visit): boolean {
  return status >= 500 ? status !== UNAVAILABLE : status < 400 && error !== undefined;
}

function hasUnallocatedPort(view: ReadView, { services }: Release): boolean {
  return services.some(({ serviceId, applied }) => {
    const { spec, endpoint } = (applied ? view.get('service', serviceId) : undefined) ?? {};
    const isAllocated = ({ targetPort, publishedPort }: PortConfig) =>
      endpoint?.ports.some(
        (one) => one.targetPort === targetPort && [0, one.publishedPort].includes(publishedPort),
      );
    return !(spec?.endpoint?.ports ?? []).every(isAllocated);
  });
}

/** Reports whether a task that the release has kept is yet to be checked against the ports of its changed service. */
function hasUncheckedPort(view: ReadView, { services, meta }: Release): boolean {
  const isKept = (task: Task) => (task.meta?.createdAtMs ?? 0) < (meta?.createdAtMs ?? 0);
  return services.some(({ serviceId, applied }) => {
    if (!applied) return false;
    const spec = view.get('service', serviceId)?.spec;
    return replicaTasks(view, serviceId).some((one) => isKept(one) && hasOutdatedPorts(one, spec));
  });
}

function hasBackend(view: ReadView, service: Service, { target }: Address): boolean {
  return backendsOf(view, service, target.route ?? { port: target.port.targetPort }).length > 0;
}

/** Reports whether the last task of one of the replicas has failed, in a service that the release waits for. */
function hasCrashed(view: ReadView, { services }: Release, { id }: Service): boolean {
  const entry = services.find(({ serviceId, isWatched }) => serviceId === id && isWatched);
  return entry !== undefined && (observe(view, entry)?.failing.length ?? 0) > 0;
}

/** Returns a service that the release has changed and that is still starting, preferably one that imports its new data. */
function starterOf(view: ReadView, { services }: Release): Starter | undefined {
  const tasks = services
    .flatMap(({ serviceId, applied }) => (applied ? replicaTasks(view, serviceId) : []))
    .filter(({ desiredState }) => isWanted(desiredState));
  const task = tasks.find(({ status }) => status?.importing) ?? tasks.find(lacksPort);
  return task && { name: task.serviceName, isImporting: task.status?.importing === true };
}

/** Reports whether a task runs without a port. That includes an unready one, for which an update of silent tasks does not wait. */
export function lacksPort({ status }: Task): boolean {
  return status?.state === TaskState.RUNNING && (status.silent === true || !status.healthy);
}
