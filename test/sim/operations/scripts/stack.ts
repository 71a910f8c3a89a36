import { servicesOf } from '../../../../manager/operations/releases/history.ts';
import type { Releases } from '../../../../manager/operations/releases/releases.ts';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import {
  type Release,
  type ServiceSpec,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { Client, type DeployOptions, STACK } from '../client.ts';
import { startCluster } from '../oracle/rules.ts';
import { type SpecOptions, stackSpec } from '../specs.ts';
import type { Code } from '../world/environment.ts';
import type { World } from '../world/world.ts';

type Api = Pick<Releases, 'create' | 'list' | 'check' | 'cancel' | 'prune' | 'remove'>;

const MONITOR_NS = 100e6;
const CHECK_MS = 10;

/** Returns the spec of the stack's service `key`, which updates start-first and has a short monitor period. */
export function spec(key: string, image: string, more: SpecOptions = {}): ServiceSpec {
  const update = { parallelism: 1, order: 'start-first', monitorNs: MONITOR_NS };
  const isJob = image.includes('job');
  const restart = { condition: isJob ? 'none' : 'any', delayNs: MONITOR_NS };
  return stackSpec(key, image, {
    ...(!isJob && { update, rollback: update }),
    ...more,
    task: { restart, ...more.task },
  });
}

/** A stack on two fast workers. A task with `bad` in its image fails at once, `job` completes, and `slow` never starts. */
export class StackFixture {
  readonly cluster: World;
  readonly client: Client;
  /** Further images whose new tasks fail at once. */
  readonly broken = new Set<string>();

  private constructor(cluster: World) {
    this.cluster = cluster;
    this.client = new Client(cluster);
  }

  static async start(seed = 1, code?: Code, isUpgrading = false): Promise<StackFixture> {
    const cluster = await startCluster({
      seed,
      code,
      isUpgrading,
      managers: 0,
      workers: 2,
      latencyMs: 1,
    });
    const fixture = new StackFixture(cluster);
    cluster.behaviorOf = ({ spec: task, preStart }) => {
      const image = task?.container?.image ?? '';
      const isBroken = image.includes('bad') || fixture.broken.has(image);
      const failure = isBroken && { state: TaskState.FAILED, afterMs: 0 };
      const completion = (preStart || image.includes('job')) && {
        state: TaskState.COMPLETE,
        afterMs: 200,
      };
      const pullMs = image.includes('slow') ? 3_600_000 : 10;
      return { pullMs, readyMs: 0, stopMs: 10, end: failure || completion || undefined };
    };
    return fixture;
  }

  get store() {
    return this.cluster.store;
  }

  api(caller = SOCKET_CALLER): Api {
    const call = <T>(request: (api: Api) => Promise<T>) =>
      this.client.callReleases(request, caller);
    return {
      create: (request) => call((api) => api.create(request)),
      list: (request) => call((api) => api.list(request)),
      check: (request) => call((api) => api.check(request)),
      cancel: (request) => call((api) => api.cancel(request)),
      prune: (request) => call((api) => api.prune(request)),
      remove: (request) => call((api) => api.remove(request)),
    };
  }

  /** Submits the changes that turn the stack into `specs`, and returns the new release. */
  async submit(specs: readonly ServiceSpec[], options: DeployOptions = {}) {
    return (await this.client.deploy(specs, options)).release?.release;
  }

  /** Like `submit`, but also waits until the release and its undo have ended. Returns the newest release. */
  async deploy(specs: readonly ServiceSpec[], options: DeployOptions = {}): Promise<Release> {
    await this.submit(specs, options);
    return await this.untilEnded();
  }

  submitRollback(to = 0, caller = SOCKET_CALLER, dryRun = false) {
    return this.client.rollBack({ to, caller, dryRun });
  }

  async rollBack(to = 0, caller = SOCKET_CALLER): Promise<Release> {
    await this.submitRollback(to, caller);
    return await this.untilEnded();
  }

  async untilEnded(limitMs = 20_000): Promise<Release> {
    await this.cluster.until(
      'the end of the release',
      () => !this.client.isReleasing,
      limitMs,
      CHECK_MS,
    );
    return this.history()[0] as Release;
  }

  /** Changes a service directly, as `docker service update` does. */
  edit(key: string, change: (live: ServiceSpec) => ServiceSpec, more = {}): Promise<unknown> {
    return this.client.update(`${STACK}_${key}`, change, more);
  }

  history(): Release[] {
    return this.client.history();
  }

  /** Returns the releases as `NUMBER KIND STATE`, oldest first. */
  summary(): string[] {
    return this.history()
      .map(({ number, kind, state }) => `${number} ${kind} ${state}`)
      .reverse();
  }

  service(key: string) {
    return this.client.service(`${STACK}_${key}`);
  }

  ready(key: string) {
    return this.client.ready(`${STACK}_${key}`);
  }

  /** Returns the image in the spec of each service, by key. */
  images(): Record<string, string> {
    return imagesOf([...servicesOf(this.store, STACK).values()].flatMap((one) => one.spec ?? []));
  }
}

export function imagesOf(specs: readonly ServiceSpec[]): Record<string, string> {
  return Object.fromEntries(
    specs.map(({ name, task }) => [name.slice(STACK.length + 1), task?.container?.image ?? '']),
  );
}
