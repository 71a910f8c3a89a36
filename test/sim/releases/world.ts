// Runs the real release runner, control API, orchestrator and scheduler on fake hosts. The image decides what a task
// does: `bad` fails at once, `job` completes, and any other image keeps running.

import type { AuditTrail } from '../../../manager/api/audit/audit-log.ts';
import { Control } from '../../../manager/api/control/control.ts';
import { isRunning } from '../../../manager/model/releases.ts';
import { localRoots } from '../../../manager/nodes/ca/io/roots.ts';
import { servicesOf, storedReleases } from '../../../manager/operations/releases/history.ts';
import type { Writer } from '../../../manager/store/types.ts';
import { type Caller, SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { ShoalError } from '../../../shared/errors.ts';
import { UpdateRequest } from '../../../shared/gen/shoal/v1/control.ts';
import { type Release, ServiceSpec, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { CreateReleaseRequest, Deployment } from '../../../shared/gen/shoal/v1/releases.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import type { NodeGet } from '../../../shared/volumes/node-report.ts';
import { SimulatedCluster } from '../../support/leader.ts';
import { storeObject } from '../../support/objects.ts';
import type { MessageInitShape } from '../../support/types.ts';
import * as production from './code.ts';

export type Code = typeof production;
type SpecShape = MessageInitShape<typeof ServiceSpec>;

/** What happens to a write of the leader. After `crash`, the write is lost. After `commit-and-crash`, it is applied. */
export const FAULTS = ['crash', 'commit-and-crash', 'reject', 'lose-answer'] as const;
export type Fault = (typeof FAULTS)[number];

export const STACK = 'shop';
const MONITOR_NS = 100e6;

/** Returns the spec of the stack's service `key`, which updates start-first and has a short monitor period. */
export function spec(key: string, image: string, more: SpecShape = {}): ServiceSpec {
  const update = { parallelism: 1, order: 'start-first', monitorNs: MONITOR_NS };
  return ServiceSpec.fromPartial({
    name: `${STACK}_${key}`,
    ...(image.includes('job')
      ? { mode: { $case: 'replicatedJob', value: {} } }
      : { update, rollback: update }),
    ...more,
    labels: { [STACK_LABEL]: STACK, ...more.labels },
    task: {
      restart: { condition: image.includes('job') ? 'none' : 'any', delayNs: MONITOR_NS },
      ...more.task,
      container: { image, ...more.task?.container },
    },
  });
}

export type DeployOptions = MessageInitShape<typeof Deployment> &
  Partial<Pick<CreateReleaseRequest, 'timeoutMs' | 'allowDowntime' | 'addsStepTimeouts'>> &
  Readonly<{ caller?: Caller }>;

export class World {
  readonly cluster: SimulatedCluster;
  /** The audit entries, as `USER ACTION NAME`. */
  readonly audited: string[] = [];
  /** Decides the fate of each write of the release runner and of the control API. */
  nextFault: () => Fault | undefined = () => undefined;
  /** The volumes and bind sources that no node has. */
  readonly missing = new Set<string>();
  control!: Control;
  readonly #getFromNode: NodeGet = async (_, path) => {
    const sources = new URLSearchParams(path.split('?')[1]).getAll('source');
    const states = sources.map((one) => [one, this.missing.has(one) ? 'missing' : 'present']);
    async function* body() {
      yield JSON.stringify(Object.fromEntries(states));
    }
    return { status: 200, chunks: body() };
  };
  readonly #code: Code;
  #leader = new AbortController();
  readonly #runs: Promise<void>[] = [];
  readonly #audit: AuditTrail = {
    follow: async (caller, subject, change) => {
      const result = await change();
      this.audited.push(`${caller.name} ${subject().action} ${subject().name}`);
      return result;
    },
  };

  private constructor(cluster: SimulatedCluster, code: Code) {
    this.cluster = cluster;
    this.#code = code;
  }

  static async start(seed = 1, code: Code = production): Promise<World> {
    const cluster = await SimulatedCluster.start({
      seed,
      nodes: 2,
      behaviour: (task) => {
        const image = task.spec?.container?.image ?? '';
        const end = image.includes('bad')
          ? { state: TaskState.FAILED, afterMs: 0 }
          : image.includes('job')
            ? { state: TaskState.COMPLETE, afterMs: 200 }
            : undefined;
        return { startMs: image.includes('slow') ? 3_600_000 : 10, stopMs: 10, end };
      },
    });
    const world = new World(cluster, code);
    world.changeLeader();
    return world;
  }

  get store() {
    return this.cluster.fixture.store;
  }

  /** Replaces the leader's control API and release runner, so that both lose their memory. */
  changeLeader(): void {
    this.#leader.abort(new Error('no longer the leader'));
    this.#leader = new AbortController();
    const { signal } = this.#leader;
    const { fixture, log } = this.cluster;
    const writer: Writer = {
      write: async (actions) => {
        if (signal.aborted) throw new ShoalError('unavailable', 'not the leader');
        const fault = actions.length > 0 ? this.nextFault() : undefined;
        const isLost = fault === 'crash' || fault === 'reject';
        const index = isLost ? 0 : await fixture.writer.write(actions);
        if (fault?.endsWith('crash')) this.changeLeader();
        if (fault === undefined) return index;
        throw new ShoalError(fault === 'reject' ? 'unavailable' : 'unknown-outcome', fault);
      },
    };
    const deps = { ...fixture, writer, log, getFromNode: this.#getFromNode };
    this.control = new Control({ ...deps, rootDigest: () => '', roots: localRoots });
    const { control } = this;
    this.#runs.push(this.#code.runReleases({ ...deps, control, audit: this.#audit }, signal));
  }

  /** Throws if a loop has logged an error. */
  async stop(): Promise<void> {
    this.#leader.abort(new Error('the test is over'));
    await Promise.all(this.#runs);
    await this.cluster.stopLeading();
  }

  api(caller = SOCKET_CALLER) {
    const { control } = this;
    return new this.#code.Releases(
      { ...this.cluster.fixture, control, getFromNode: this.#getFromNode, audit: this.#audit },
      caller,
    );
  }

  /** Submits the changes that turn the stack into `specs`, as the client would with `--prune`. */
  async submit(specs: readonly ServiceSpec[], options: DeployOptions = {}) {
    const { caller, timeoutMs = 900_000, ...rest } = options;
    const live = servicesOf(this.store, STACK);
    const changes = [
      ...[...live.keys()]
        .filter((name) => !specs.some((one) => one.name === name))
        .map((name) => ({ action: 'remove', name })),
      ...specs.map((one) => ({
        action: live.has(one.name) ? 'update' : 'create',
        name: one.name,
        spec: one,
      })),
    ];
    const value = Deployment.fromPartial({ changes, ...rest });
    const plan = { $case: 'deployment', value } as const;
    const request = CreateReleaseRequest.fromPartial({ ...rest, stack: STACK, timeoutMs, plan });
    const { release } = await this.api(caller).create(request);
    return release?.release;
  }

  /** Like `submit`, but also waits until the release and its undo have ended. Returns the newest release. */
  async deploy(specs: readonly ServiceSpec[], options: DeployOptions = {}): Promise<Release> {
    await this.submit(specs, options);
    return this.untilEnded();
  }

  submitRollback(to = 0, caller = SOCKET_CALLER, dryRun = false) {
    const plan = { $case: 'rollback', value: { to, dryRun } } as const;
    const request = CreateReleaseRequest.fromPartial({ stack: STACK, timeoutMs: 900_000, plan });
    return this.api(caller).create(request);
  }

  async rollBack(to = 0, caller = SOCKET_CALLER): Promise<Release> {
    await this.submitRollback(to, caller);
    return this.untilEnded();
  }

  async untilEnded(limitMs = 20_000): Promise<Release> {
    await this.cluster.until(() => !this.history().some(isRunning), limitMs);
    return this.history()[0] as Release;
  }

  /** Changes a service directly, as `docker service update` does. */
  async edit(key: string, change: (live: ServiceSpec) => ServiceSpec, more = {}): Promise<void> {
    const { id = '', meta, spec: live } = this.service(key) ?? {};
    const object = storeObject('service', { spec: change(live as ServiceSpec) });
    const version = meta?.version ?? 0;
    await this.control.update(UpdateRequest.fromPartial({ id, version, object, ...more }));
  }

  history(): Release[] {
    return storedReleases(this.store, STACK);
  }

  /** Returns the releases as `NUMBER KIND STATE`, oldest first. */
  summary(): string[] {
    return this.history()
      .map(({ number, kind, state }) => `${number} ${kind} ${state}`)
      .reverse();
  }

  service(key: string) {
    return this.store.byName('service', `${STACK}_${key}`);
  }

  /** Returns the image in the spec of each service, by key. */
  images(): Record<string, string> {
    return Object.fromEntries(
      [...servicesOf(this.store, STACK)].map(([name, one]) => [
        name.slice(STACK.length + 1),
        one.spec?.task?.container?.image ?? '',
      ]),
    );
  }
}
