// Visits a stack's addresses before and after a release, and fails the release if it has broken one.

import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import {
  type Release,
  type Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { Visit } from '../../../shared/gen/shoal/v1/route_status.ts';
import { MAX_IMPORT_MS } from '../../../shared/model/http/stop-time.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { blockingNode } from '../../../shared/version-gates/support.ts';
import type { TrafficMonitor } from '../../integrations/traffic/monitor.ts';
import { type Target, targetsOf } from '../../integrations/traffic/targets.ts';
import { kindOf } from '../../model/services/releases.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import type { ReadView } from '../../store/types.ts';
import type { Failure } from './step.ts';

export type VisitDeps = Readonly<{
  store: ReadView;
  clock: Clock;
  traffic: Pick<TrafficMonitor, 'preview' | 'visitForRelease'>;
}>;

/** `warnings` are those that the release does not have yet. */
export type Verdict = Failure | Readonly<{ kind: 'open' | 'passed'; warnings: readonly string[] }>;

/** Status 503 is missing, because sites use it for maintenance and during their start. */
const BROKEN_STATUSES = new Set([500, 502, 504]);
/** A proxy returns these statuses if its upstream does not listen. */
const GATEWAY_STATUSES = new Set([502, 504]);
const BROKEN_MS = 30_000;
const NOTICE_MS = 5_000;
const REPEAT_MS = 2_000;
/** A site that hangs must not delay its own repair. */
const PREVIEW_MS = 2_000;

type Address = Readonly<{ service: Service; target: Target }>;

/** A service that counts as ready, but has not opened a port yet. */
type Starter = Readonly<{ name: string; isImporting: boolean }>;

/** The visits since the services have become ready. `open` counts the addresses without a result. */
type Watch = { stop: AbortController; open: number; warnings: string[]; failure?: Failure };

/**
 * The visits of one release on one leader. They run in the background, so a slow site delays no other stack. Only the
 * addresses that worked are stored, so a new leader starts the 30 s again.
 */
export class ReleaseVisits {
  readonly #deps: VisitDeps;
  readonly #wake: () => void;
  #preview: { working?: readonly string[] } | undefined;
  #watch: Watch | undefined;

  /** `wake` is called when a method may return another result. */
  constructor(deps: VisitDeps, wake: () => void) {
    this.#deps = deps;
    this.#wake = wake;
  }

  /** Returns the working addresses that must be stored before the first change, or undefined while they are visited. */
  before(release: Release): readonly string[] | undefined {
    const { store } = this.#deps;
    const hasBegun =
      release.workingAddresses.length > 0 || release.services.some((one) => one.applied);
    if (hasBegun || kindOf(release) === 'undo') return [];
    if (this.#preview === undefined) {
      const addresses = addressesOf(store, release);
      const isSkipped = addresses.length === 0 || blockingNode(store.all('node'), 'site-visits');
      this.#preview = isSkipped ? { working: [] } : {};
      if (!isSkipped) void this.#findWorking(addresses);
    }
    return this.#preview.working;
  }

  /** Visits all addresses of a release whose services are ready. Only those that worked before, or that may need a starting service, can hold it up. */
  after(release: Release): Verdict {
    this.#watch ??= this.#visitAll(release);
    const { open, warnings, failure } = this.#watch;
    const unwritten = warnings.filter((text) => !release.warnings.includes(text));
    return failure ?? { kind: open > 0 ? 'open' : 'passed', warnings: unwritten };
  }

  /** Discards the results of `after`, because the release has ended or a service is no longer ready. */
  stop(): void {
    this.#watch?.stop.abort();
    this.#watch = undefined;
  }

  async #findWorking(addresses: readonly Address[]): Promise<void> {
    const { clock, traffic } = this.#deps;
    const working: string[] = [];
    const ended = new AbortController();
    const visits = addresses.map(async ({ service, target }) => {
      const visit = await traffic.preview(service, target, ended.signal);
      if (visit && !visit.error && visit.status > 0 && visit.status < 400) working.push(target.key);
    });
    await Promise.race([Promise.all(visits), sleepOrAbort(clock, PREVIEW_MS, ended.signal)]);
    ended.abort();
    this.#preview = { working: working.toSorted() };
    this.#wake();
  }

  #visitAll(release: Release): Watch {
    const watch: Watch = { stop: new AbortController(), open: 0, warnings: [] };
    const isStarting = starterOf(this.#deps.store, release) !== undefined;
    for (const address of addressesOf(this.#deps.store, release)) {
      const { service, target } = address;
      const hasWorked = release.workingAddresses.includes(target.key);
      if (!hasWorked && !isStarting) {
        void this.#deps.traffic.visitForRelease(service, target);
        continue;
      }
      watch.open++;
      const visits = hasWorked
        ? this.#repeatWhileBroken(release, address, watch)
        : this.#repeatWhileStarting(release, address, watch);
      void visits.finally(() => {
        watch.open--;
        this.#wake();
      });
    }
    return watch;
  }

  /** A new site fails until its database has been initialized or its upstream listens, which is no fault of the site. */
  async #repeatWhileStarting(release: Release, address: Address, watch: Watch): Promise<void> {
    const { store, clock, traffic } = this.#deps;
    const { signal } = watch.stop;
    const startMs = clock.monotonicMs();
    for (; !signal.aborted; await sleepOrAbort(clock, REPEAT_MS, signal)) {
      // An import can end during the visit, so one more visit follows its end.
      const starter = starterOf(store, release);
      const service = store.get('service', address.service.id);
      const visit = service && (await traffic.visitForRelease(service, address.target));
      if (starter === undefined || visit === undefined) return;
      const { name, isImporting } = starter;
      const isExplained = isImporting ? visit.status >= 500 : GATEWAY_STATUSES.has(visit.status);
      const waitedMs = clock.monotonicMs() - startMs;
      if (!isExplained || waitedMs >= (isImporting ? MAX_IMPORT_MS : BROKEN_MS)) return;
      const notice = `${name} has not opened a port yet or listens only on localhost, so the release waits for the sites that may need it`;
      if (waitedMs >= NOTICE_MS && !watch.warnings.includes(notice)) watch.warnings.push(notice);
    }
  }

  async #repeatWhileBroken(release: Release, address: Address, watch: Watch): Promise<void> {
    const { store, clock, traffic } = this.#deps;
    const { signal } = watch.stop;
    const name = address.service.spec?.name ?? '';
    let visitedAtMs = clock.monotonicMs();
    let brokenSinceMs: number | undefined;
    let notice: string | undefined;
    for (; !signal.aborted; await sleepOrAbort(clock, REPEAT_MS, signal)) {
      const service = store.get('service', address.service.id);
      if (service === undefined || replicasOf(service.spec) === 0) return;
      const visit = await traffic.visitForRelease(service, { ...address.target, isHttp: true });
      const nowMs = clock.monotonicMs();
      if (visit === undefined) {
        if (nowMs - visitedAtMs < BROKEN_MS) continue;
        watch.warnings.push(
          `${name} worked before this release, and could not be visited afterwards: run "shoal service explain ${name}"`,
        );
        return;
      }
      // The proxy returns 503 for a task on a failed node. Its replacement is visited again, so the release must not pass yet.
      const isInDoubt = visit.status === 503 && brokenSinceMs !== undefined;
      if (isInDoubt && nowMs - visitedAtMs < BROKEN_MS) continue;
      // A site that returns an error and then hangs has not recovered.
      const isStillBroken = visit.status === 0 && brokenSinceMs !== undefined;
      if (!BROKEN_STATUSES.has(visit.status) && !isStillBroken) return;
      visitedAtMs = nowMs;
      brokenSinceMs ??= nowMs;
      if (nowMs - brokenSinceMs >= BROKEN_MS) {
        watch.failure ??= failureOf(release, visit);
        return;
      }
      if (notice === undefined && nowMs - brokenSinceMs >= NOTICE_MS) {
        notice = `${name}: ${visit.address} ${visit.status ? `returns status ${visit.status}` : 'does not respond'}, so the release waits up to ${BROKEN_MS / 1000} s for it to work again`;
        watch.warnings.push(notice);
      }
    }
  }
}

/** Includes the unchanged services, because a change of a database can break a site. */
function addressesOf(view: ReadView, { services }: Release): Address[] {
  return services
    .flatMap(({ serviceId }) => view.get('service', serviceId) ?? [])
    .flatMap((service) => targetsOf(service).map((target) => ({ service, target })));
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

function failureOf({ atomic }: Release, { serviceName, address, error, taskId }: Visit): Failure {
  const message = `${serviceName}: ${address} worked before this release, and has failed for ${BROKEN_MS / 1000} s: ${error}`;
  return { kind: 'fail', message, service: serviceName, taskId, undoes: atomic };
}
