import type { Control } from '../../../manager/api/control/control.ts';
import { isRunning } from '../../../manager/model/services/releases.ts';
import { servicesOf, storedReleases } from '../../../manager/operations/releases/history.ts';
import type { Releases } from '../../../manager/operations/releases/releases.ts';
import { type Caller, SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import { sleep } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';
import {
  RemoveRequest,
  UpdateClusterRequest,
  UpdateRequest,
} from '../../../shared/gen/shoal/v1/control.ts';
import {
  ChangeVolumeLocationRequest,
  ReplaceVolumesRequest,
} from '../../../shared/gen/shoal/v1/locations.ts';
import { ChangeMaintenanceRequest } from '../../../shared/gen/shoal/v1/maintenance.ts';
import {
  type BackupSchedule,
  ClusterSpec,
  NodeAvailability,
  NodeSpec,
  type Release,
  type Service,
  type ServiceSpec,
  StoreObject,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { ChangeOneOffTaskRequest } from '../../../shared/gen/shoal/v1/one_off.ts';
import { ChangeRecoveryRequest } from '../../../shared/gen/shoal/v1/recovery.ts';
import {
  CreateReleaseRequest,
  type Deployment,
  type Rollback,
} from '../../../shared/gen/shoal/v1/releases.ts';
import { newId } from '../../../shared/ids.ts';
import { PUBLIC_ADDRESS_LABEL } from '../../../shared/labels/names.ts';
import type { PlanKind } from '../../../shared/maintenance/plan.ts';
import type { MessageInitShape as Shape } from '../../support/types.ts';
import type { World } from './world/world.ts';
import { publicAddressOf } from './world/zone.ts';

export const STACK = 'shop';
export const NEW_VERSION = '99.0.0';
export const BATCH_SIZE = 2;
export const PLAN_TIMEOUT_MS = 20_000;

export type MaintenanceRequest = Shape<typeof ChangeMaintenanceRequest>;
type ReleaseOptions = Omit<Shape<typeof CreateReleaseRequest>, 'plan'> &
  Readonly<{ caller?: Caller }>;
/**
 * With `keeps`, the services that the file no longer has stay, as they do without `--prune`. A failure is rolled back only
 * with `atomic`, for which an explicit undefined selects the managers' default.
 */
export type DeployOptions = Shape<typeof Deployment> &
  ReleaseOptions &
  Readonly<{ keeps?: boolean }>;

/** The operator's commands, as calls of the real control API and release API, and the reads that scripts need. */
export class Client {
  readonly #world: World;
  readonly #isScript: boolean;

  /** A script's client waits for a leader, and runs the clock until each request has ended. A concurrent client does neither. */
  constructor(world: World, mode: 'script' | 'concurrent' = 'script') {
    this.#world = world;
    this.#isScript = mode === 'script';
  }

  get plan() {
    return this.#world.store.cluster()?.maintenance?.plan;
  }

  service(name: string): Service | undefined {
    return this.#world.store.byName('service', name);
  }

  tasks(service: string): Task[] {
    return [...this.#world.store.tasksOfService(this.service(service)?.id ?? '')];
  }

  /** Returns the replicas that serve, according to both the store and their hosts, in the order of their slots. */
  ready(service: string): Task[] {
    return this.tasks(service)
      .filter(
        ({ id, status, desiredState, nodeId, preStart }) =>
          desiredState === TaskState.RUNNING &&
          status?.healthy &&
          preStart === undefined &&
          this.#world.host(nodeId).tasks.running.some((one) => one.id === id),
      )
      .sort((a, b) => a.slot - b.slot);
  }

  /** Returns the connected nodes on which a service has containers, in the order of its slots. */
  nodesOf(service: string): string[] {
    return this.#world.hosts
      .flatMap(({ isConnected, tasks }) => (isConnected ? tasks.running : []))
      .filter(({ serviceName }) => serviceName === service)
      .sort((a, b) => a.slot - b.slot)
      .map(({ nodeId }) => nodeId);
  }

  /** Returns the stack's releases, newest first. */
  history(): Release[] {
    return storedReleases(this.#world.store, STACK);
  }

  get isReleasing(): boolean {
    return this.history().some(isRunning);
  }

  /** Sends a request to the leader. Like the CLI, repeats a change of an object that has changed since it was read. */
  async call<T>(request: (control: Control) => Promise<T>): Promise<T> {
    const world = this.#world;
    const send = () => retryConflicts(() => request(world.requireLeader().control));
    if (!this.#isScript) return await send();
    await world.until('a leader', () => world.leader !== undefined);
    return await world.finish(send());
  }

  async create(
    kind: 'service' | 'network' | 'secret' | 'config' | 'volume',
    spec: object,
  ): Promise<void> {
    const object = StoreObject.fromPartial({ kind: { $case: kind, value: { spec } } });
    await this.call((control) => control.create({ object }));
  }

  /** Creates a service, and waits until it has the given number of ready replicas. Returns their nodes. */
  async start(
    spec: ServiceSpec,
    replicas = spec.mode?.$case === 'replicated' ? spec.mode.value.replicas : 1,
  ): Promise<string[]> {
    await this.create('service', spec);
    await this.#world.until(spec.name, () => this.ready(spec.name).length === replicas);
    return this.nodesOf(spec.name);
  }

  remove(kind: string, id: string, force = false): Promise<void> {
    return this.call((control) => control.remove(RemoveRequest.fromPartial({ kind, id, force })));
  }

  /** Changes a service directly, as `docker service update` does. */
  update(
    name: string,
    edit: (spec: ServiceSpec) => ServiceSpec,
    more: Shape<typeof UpdateRequest> = {},
  ) {
    return this.call((control) => {
      const { id, meta, spec } = this.service(name) ?? notFound(name);
      const object = { kind: { $case: 'service', value: { spec: spec && edit(spec) } } } as const;
      return control.update(
        UpdateRequest.fromPartial({ id, version: meta?.version ?? 0, object, ...more }),
      );
    });
  }

  /** Runs a one-off task, as `shoal run` does. Without `args`, it has the service's command. Its lease removes it. */
  async runOneOff(service: string, args: string[] = []): Promise<void> {
    const { random, store, clock } = this.#world;
    const taskId = newId(random);
    const send = (action: string) =>
      this.call((control) =>
        control.changeOneOffTask(
          ChangeOneOffTaskRequest.fromPartial({ action, taskId, spec: { service, args } }),
        ),
      );
    await send('create');
    for (let attempt = 0; attempt < 20; attempt++) {
      const pause = sleep(clock, 500);
      await (this.#isScript ? this.#world.finish(pause) : pause);
      if (store.get('task', taskId) === undefined || (await send('start')).obstacle === '') return;
    }
    await send('remove');
  }

  async updateNode(id: string, change: Partial<NodeSpec>): Promise<void> {
    await this.call((control) => {
      const { meta, spec } = this.#world.store.get('node', id) ?? notFound(id);
      const value = { spec: NodeSpec.fromPartial({ ...spec, ...change }) };
      const object = { kind: { $case: 'node', value } } as const;
      return control.update(UpdateRequest.fromPartial({ id, version: meta?.version ?? 0, object }));
    });
  }

  makePublic(id: string, address = publicAddressOf(id)): Promise<void> {
    const labels = this.#world.store.get('node', id)?.spec?.labels;
    return this.updateNode(id, { labels: { ...labels, [PUBLIC_ADDRESS_LABEL]: address } });
  }

  drain(id: string, withinMs = 600_000, more: Partial<NodeSpec> = {}): Promise<void> {
    const drainUntilMs = this.#world.clock.now() + withinMs;
    return this.updateNode(id, { availability: NodeAvailability.DRAIN, drainUntilMs, ...more });
  }

  activate(id: string): Promise<void> {
    return this.updateNode(id, { availability: NodeAvailability.ACTIVE });
  }

  async updateCluster(change: Shape<typeof ClusterSpec>): Promise<void> {
    await this.call((control) => {
      const { meta, spec: before } = this.#world.store.cluster() ?? notFound('cluster');
      const spec = ClusterSpec.fromPartial({ ...before, ...change });
      return control.updateCluster(
        UpdateClusterRequest.fromPartial({ version: meta?.version ?? 0, spec }),
      );
    });
  }

  /** Requests a backup of the state and of all local volumes. */
  async backUp(more: Shape<typeof BackupSchedule> = {}): Promise<void> {
    const { store } = this.#world;
    if (store.byName('secret', 'passphrase') === undefined)
      await this.create('secret', {
        name: 'passphrase',
        data: Buffer.from('a long enough passphrase'),
      });
    const { requests = 0, verifySchedule = '' } = store.cluster()?.spec?.backupSchedule ?? {};
    const settings = {
      verifySchedule,
      target: '/backups',
      passphraseSecret: 'passphrase',
      volumes: { labeled: true },
    };
    await this.updateCluster({ backupSchedule: { ...settings, ...more, requests: requests + 1 } });
  }

  /** Keeps `min` hosts in the pool, and removes the others once their tasks fit elsewhere. */
  setPool(min: number): Promise<void> {
    const timing = { pendingNs: 2e9, joinWithinNs: 30e9, idleNs: 5e9, coolDownNs: 1e9 };
    return this.updateCluster({ hostPool: { min, max: 2, maxAdding: 2, pack: true, ...timing } });
  }

  async changeLocation(action: string, volume: string, node = '', allowDowntime = false) {
    const fields = { action, volume, node, ...(allowDowntime && { allowDowntime }) };
    const request = ChangeVolumeLocationRequest.fromPartial(fields);
    return (await this.call((control) => control.changeVolumeLocation(request))).locations;
  }

  async replaceVolumes(request: Shape<typeof ReplaceVolumesRequest>): Promise<void> {
    await this.call((control) =>
      control.replaceVolumes(ReplaceVolumesRequest.fromPartial(request)),
    );
  }

  changePlan(request: MaintenanceRequest) {
    return this.call((control) =>
      control.changeMaintenance(ChangeMaintenanceRequest.fromPartial(request)),
    );
  }

  startPlan(kind: PlanKind, spec: MaintenanceRequest['spec'] = {}) {
    const upgrade = {
      version: NEW_VERSION,
      packages: { amd64: 'a'.repeat(64) },
      batchSize: BATCH_SIZE,
    };
    const settings = kind === 'upgrade' ? upgrade : { lbDelayMs: 500 };
    return this.changePlan({
      action: 'start',
      spec: { kind, timeoutMs: PLAN_TIMEOUT_MS, ...settings, ...spec },
    });
  }

  async changeRecovery(request: Shape<typeof ChangeRecoveryRequest>): Promise<void> {
    await this.call((control) =>
      control.changeRecovery(ChangeRecoveryRequest.fromPartial(request)),
    );
  }

  /** Submits the changes that turn the stack into `specs`, as `stack deploy --prune` does. */
  deploy(specs: readonly ServiceSpec[], options: DeployOptions = {}) {
    const live = servicesOf(this.#world.store, options.stack ?? STACK);
    const surplus = options.keeps
      ? []
      : [...live.keys()].filter((name) => !specs.some((one) => one.name === name));
    const changes = [
      ...surplus.map((name) => ({ action: 'remove', name })),
      ...specs.map((spec) => ({
        action: live.has(spec.name) ? 'update' : 'create',
        name: spec.name,
        spec,
      })),
    ];
    return this.#release(
      {
        $case: 'deployment',
        value: { changes, watched: specs.map(({ name }) => name), atomic: false, ...options },
      },
      options,
    );
  }

  rollBack(options: Shape<typeof Rollback> & ReleaseOptions = {}) {
    return this.#release({ $case: 'rollback', value: options }, options);
  }

  /** Calls the release API as `caller`. */
  callReleases<T>(request: (api: Releases) => Promise<T>, caller = SOCKET_CALLER): Promise<T> {
    return this.call((control) => request(this.#releasesOf(control, caller)));
  }

  #releasesOf(control: Control, caller: Caller): Releases {
    const { code, store, clock, term, backups } = this.#world;
    const { audit } = this.#world.requireLeader();
    const deps = {
      store,
      clock,
      consensus: term ?? notFound('leader'),
      control,
      audit,
      ...backups.ports,
    };
    return new code.Releases(deps, caller);
  }

  #release(plan: Shape<typeof CreateReleaseRequest>['plan'], options: ReleaseOptions) {
    const request = CreateReleaseRequest.fromPartial({
      stack: STACK,
      timeoutMs: 900_000,
      ...options,
      plan,
    });
    return this.callReleases((api) => api.create(request), options.caller);
  }
}

function notFound(name: string): never {
  throw new ShoalError('not-found', `${name} not found`);
}
