// Visits a stack's addresses before and after a release.

import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import type { HttpRoute } from '../../../shared/gen/shoal/v1/ingress.ts';
import type {
  AddressResult,
  PortConfig,
  Release,
  Service,
  Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isInternal } from '../../../shared/model/http/internal-routes.ts';
import { isUnprobedHttp2, MAINTENANCE_STATUS } from '../../../shared/model/http/probe.ts';
import { routePorts } from '../../../shared/model/http/routes.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import { achievementsOf, hasListenedOn } from '../../../shared/model/service/readiness.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { getsTraffic, serves, servingOf } from '../../../shared/model/serving/serving.ts';
import { backendsOf } from '../../integrations/traffic/backends.ts';
import type { TrafficMonitor } from '../../integrations/traffic/monitor.ts';
import { targetsOf } from '../../integrations/traffic/targets.ts';
import { takesTraffic } from '../../model/nodes/items.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { hasOutdatedPorts } from '../../model/routes/route-readiness.ts';
import { specOf } from '../../model/services/release-specs.ts';
import { failingKey, kindOf, stateOf } from '../../model/services/releases.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { replacesTasks } from '../../model/services/spec-change.ts';
import type { ReadView } from '../../store/types.ts';
import {
  type Address,
  addressesOf,
  addressKey,
  switchKey,
  unchecked,
  type Visited,
} from './address-results.ts';
import { lastStarted } from './carry-sites.ts';
import { observe } from './observe.ts';
import { releaseId } from './record.ts';
import type { Failure } from './step.ts';
import { checkFaults, type FaultTimes, faultsOf } from './unserved.ts';
import { type Past, type Starter, step, type VisitState } from './visit-step.ts';

export type VisitDeps = Readonly<{
  store: ReadView;
  clock: Clock;
  traffic: Pick<TrafficMonitor, 'preview' | 'visit'>;
  /** Returns the store index that a node has applied to its kernel. */
  liveness?: Readonly<{ appliedRevision(nodeId: string): number | undefined }>;
}>;

/** The addresses that have responded before a release. */
type Baseline = Pick<Release, 'workingAddresses' | 'respondingAddresses'>;

/** `visited` is set once all visits have ended, or one has failed the release. `warnings` are those that the release does not have yet. */
type VisitProgress = Readonly<{ visited: Visited | undefined; warnings: readonly string[] }>;

const REPEAT_MS = 2_000;
/** A site that hangs must not delay its own repair. */
const PREVIEW_MS = 2_000;
/** A task can close the connection of a visit by exiting, which its node reports only afterwards. */
const EXIT_REPORT_MS = 500;
/** The longest wait for the allocator and the nodes to follow a change of ports. */
const PORT_CHANGE_MS = 5_000;
const NO_BASELINE: Baseline = { workingAddresses: [], respondingAddresses: [] };
const NO_TASKS = 'the service is scaled to zero';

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
  #faultTimes: FaultTimes = new Map();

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
      const taken = takenPorts(store, release);
      const isSkipped = addresses.length + taken.length === 0;
      this.#preview = isSkipped ? { baseline: NO_BASELINE } : {};
      if (!isSkipped) void this.#findBaseline(release, addresses, taken);
    }
    const { baseline } = this.#preview;
    if (baseline === undefined) return 'open';
    return isEmpty(baseline) ? 'done' : baseline;
  }

  /** Returns the failure of a release whose tasks have not served for too long. Call it at each observation. */
  failure(release: Release): Failure | undefined {
    const { store, clock } = this.#deps;
    const faults = faultsOf(store, release);
    const { times, failure } = checkFaults(release, faults, this.#faultTimes, clock.monotonicMs());
    this.#faultTimes = times;
    return failure;
  }

  /** Visits all addresses of a release whose services are ready. */
  after(release: Release): VisitProgress {
    const { store, clock } = this.#deps;
    if (this.#faultTimes.size > 0) return { visited: undefined, warnings: [] };
    // A change of only the ports is ready at once, but the allocator publishes them and the nodes check them later.
    const isChanging = () =>
      hasUnallocatedPort(store, release) ||
      hasUncheckedPort(store, release) ||
      hasUnforwardedUdpPort(this.#deps, release);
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

  async #findBaseline(
    { stack, number, services }: Release,
    addresses: readonly Address[],
    taken: readonly string[],
  ): Promise<void> {
    const { store, clock, traffic } = this.#deps;
    // Only a successful release clears its baseline. Without it, a second attempt would accept what the first one broke.
    const before = (count: number) => store.get('release', releaseId(stack, number - count));
    const previous = before(1);
    // An undo stores no baseline, so one that has not restored the sites leaves that of the release that it undoes.
    const isOpenUndo = previous && kindOf(previous) === 'undo' && !hasRestoredSites(previous);
    const inherited = (isOpenUndo ? before(2) : previous) ?? NO_BASELINE;
    const working = new Set(inherited.workingAddresses);
    const responding = new Set([...inherited.respondingAddresses, ...taken]);
    const known = new Set([...working, ...responding]);
    const failing = new Set<string>();
    const ended = new AbortController();
    const visits = addresses.map(async ({ service, target }) => {
      const { status = 0, error } = (await traffic.preview(service, target, ended.signal)) ?? {};
      if (status === 0) return;
      (status < 400 && !error ? working : responding).add(target.key);
      responding.add(serviceKey(service));
      const key = failingKey(service.spec?.name ?? '');
      // An error that the previous attempt has caused excuses nothing.
      const isOwnFault = known.has(target.key) && !known.has(key);
      if (status >= 500 && status !== MAINTENANCE_STATUS && !isOwnFault) failing.add(key);
    });
    await Promise.race([Promise.all(visits), sleepOrAbort(clock, PREVIEW_MS, ended.signal)]);
    ended.abort();
    const keysOf = ({ service, target: { key, route } }: Address) => [
      key,
      serviceKey(service),
      ...(route ? [portKey(service, route.port), switchKey(service, route.port)] : []),
    ];
    const existing = new Set([...addresses.flatMap(keysOf), ...taken]);
    const among = (keys: ReadonlySet<string>) =>
      [...existing].filter((key) => keys.has(key)).sort();
    // A service without an address can be the one that fails behind the stack's proxy.
    const hasAddress = new Set(addresses.map(({ service }) => service.id));
    for (const { name, serviceId } of failing.size > 0 ? services : [])
      if (!hasAddress.has(serviceId)) failing.add(failingKey(name));
    const respondingAddresses = [...among(responding), ...[...failing].sort()];
    this.#preview = { baseline: { workingAddresses: among(working), respondingAddresses } };
    this.#wake();
  }

  #visitAll(release: Release): Watch {
    const watch: Watch = { stop: new AbortController(), open: 0, warnings: [], results: new Map() };
    for (const address of addressesOf(this.#deps.store, release)) {
      watch.open++;
      void this.#repeat(release, address, watch)
        .then((result) => result && watch.results.set(addressKey(address), result))
        .finally(() => {
          watch.open--;
          this.#wake();
        });
    }
    return watch;
  }

  /** Visits an address until it has a result. Returns undefined if the watch is stopped. */
  async #repeat(release: Release, address: Address, watch: Watch) {
    const { store, clock, traffic } = this.#deps;
    const { signal } = watch.stop;
    const past = pastOf(release, address);
    const target = past === 'new' ? address.target : { ...address.target, isHttp: true };
    let state: VisitState = { address, past, sinceMs: clock.monotonicMs() };
    for (; !signal.aborted; await sleepOrAbort(clock, REPEAT_MS, signal)) {
      // An import can end during the visit, so one more visit follows its end.
      const starter = past === 'new' ? starterOf(store, release) : undefined;
      const service = store.get('service', address.service.id);
      if (service === undefined || replicasOf(service.spec) === 0)
        return unchecked(address, NO_TASKS, 'none');
      const sentAtMs = clock.monotonicMs();
      const visit = await traffic.visit(service, target, signal);
      const nowMs = clock.monotonicMs();
      const seen = {
        visit,
        sentAtMs,
        nowMs,
        starter,
        hasBackend: hasBackend(store, service, address),
        hasLostNodes: visit === undefined && hasLostNodes(store, release, service),
      };
      const mayHaveExited = past === 'new' && !visit?.status;
      if (mayHaveExited) await sleepOrAbort(clock, EXIT_REPORT_MS, signal);
      const next = step(state, {
        ...seen,
        hasCrashed: mayHaveExited && hasCrashed(store, release, service),
        isNewlySilent: mayHaveExited && isNewlySilent(store, release, address),
      });
      if (next.warning && !watch.warnings.includes(next.warning)) watch.warnings.push(next.warning);
      if (next.result !== undefined) return next.result;
      state = next.state;
    }
    return undefined;
  }
}

function hasRestoredSites(undo: Release): boolean {
  const isBroken = undo.verdict?.addresses.some(({ result }) => result === 'failed');
  return stateOf(undo) === 'deployed' && !isBroken;
}

function pastOf(baseline: Baseline, { service, target }: Address): Past {
  const responding = baseline.respondingAddresses;
  if (target.route && isUnprobedHttp2(target.route)) return 'called';
  if (baseline.workingAddresses.includes(target.key)) return 'worked';
  if (target.route?.internal && responding.includes(portKey(service, target.route.port)))
    return 'called';
  if (responding.includes(target.key)) return 'responded';
  // A service that has moved to another port must respond there. A further port can have another protocol.
  const hasMoved =
    target.port && responding.includes(serviceKey(service)) && targetsOf(service).length === 1;
  return hasMoved ? 'moved' : 'new';
}

/** The key in a baseline for any address of a service. */
function serviceKey({ spec }: Service): string {
  return `service ${spec?.name}`;
}

/** The key in a baseline for a port that was in use before it got an internal route. */
function portKey({ spec }: Service, port: number): string {
  return `port ${spec?.name}:${port}`;
}

/** Returns the keys of the open ports that a release gives to an internal route, or switches to HTTP/2. */
function takenPorts(view: ReadView, { services }: Release): string[] {
  return services.flatMap(({ action, serviceId, specId }) => {
    const service = action === 'update' ? view.get('service', serviceId) : undefined;
    const [before, after] = [service?.spec, service && specOf(view, specId)];
    if (!service || !before || !after) return [];
    const added = (matches: (route: HttpRoute) => boolean) => {
      const [old, now] = [before, after].map((spec) =>
        routePorts(routesOfSpec(spec).filter(matches)),
      );
      return (now ?? []).filter((port) => !old?.includes(port));
    };
    const tasks = () => replicaTasks(view, serviceId).filter(serves);
    const internal = added(isInternal).filter((port) =>
      tasks().some((task) => hasListenedOn(task, port)),
    );
    // New tasks have to complete the handshake before they are ready.
    const switched = added(({ protocol }) => protocol === 'h2c').filter(
      (port) =>
        !replacesTasks(before, after) &&
        tasks().some((task) => achievementsOf(task).workingPorts.includes(port)),
    );
    return [
      ...internal.map((port) => portKey(service, port)),
      ...switched.map((port) => switchKey(service, port)),
    ];
  });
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
  const isStarting = (task: Task) => !['down', 'silent'].includes(servingOf(task));
  return !wasSilent && replicaTasks(view, service.id).some(isStarting);
}

function isEmpty({ workingAddresses, respondingAddresses }: Baseline): boolean {
  return workingAddresses.length + respondingAddresses.length === 0;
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

/**
 * Reports whether a node may not forward a changed service's UDP port to the new tasks yet. A TCP client repeats the packets
 * that such a node drops, but a datagram is lost.
 */
function hasUnforwardedUdpPort({ store, liveness }: VisitDeps, { services }: Release): boolean {
  const versions = services.flatMap(({ serviceId, applied }) => {
    const service = applied ? store.get('service', serviceId) : undefined;
    if (!service?.endpoint?.ports.some(({ protocol }) => protocol === 'udp')) return [];
    const tasks = replicaTasks(store, serviceId).filter(getsTraffic);
    return [service, ...tasks].map(({ meta }) => meta?.version ?? 0);
  });
  if (versions.length === 0 || liveness === undefined) return false;
  const revision = versions.reduce((a, b) => Math.max(a, b));
  return [...store.all('node')].some(
    (node) => takesTraffic(node) && (liveness.appliedRevision(node.id) ?? 0) < revision,
  );
}

function hasBackend(view: ReadView, service: Service, { target }: Address): boolean {
  return backendsOf(view, service, target.route ?? { port: target.port.targetPort }).length > 0;
}

/** Reports whether a release has not changed a service, and the last started task of each replica is on a node that is down. */
function hasLostNodes(view: ReadView, { services }: Release, { id }: Service): boolean {
  if (services.some(({ serviceId, applied }) => serviceId === id && applied)) return false;
  const last = replicaTasks(view, id)
    .filter(({ desiredState, slot }) => isWanted(desiredState) || slot === 0)
    .flatMap(({ slot, nodeId }) => lastStarted(view, id, slot, nodeId) ?? []);
  return last.length > 0 && last.every(({ nodeId }) => isDown(view.get('node', nodeId)));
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
export function lacksPort(task: Task): boolean {
  return ['starting', 'silent'].includes(servingOf(task));
}
