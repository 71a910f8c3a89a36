// A simulated cluster with one service that has `pre_start` steps. Changes go through the real control code.

import type { ControlDeps } from '../../manager/api/control/deps.ts';
import { changeRollout } from '../../manager/api/control/services/rollout.ts';
import * as production from '../../manager/api/control/services/services.ts';
import {
  PreStart,
  type Service,
  ServiceSpec,
  type Task,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import { isPreStart } from '../../shared/model/service/pre-start.ts';
import { SimulatedCluster, type SimulatedClusterOptions } from './leader.ts';
import type { MessageInitShape } from './types.ts';

export type Services = Pick<typeof production, 'createService' | 'updateService'>;
type Fields = MessageInitShape<typeof ServiceSpec>;

export const STEP_MS = 200;
export const TIMEOUT_MS = 2000;

export const imageOf = ({ spec }: Task) => spec?.container?.image ?? '';
/** Identifies a step of a version, as in `web:2 migrate`. */
export const stepOf = (task: Task) => `${imageOf(task)} ${task.spec?.container?.args[0]}`;

export const stepsOf = (...commands: readonly string[]) =>
  PreStart.fromPartial({
    steps: commands.map((command) => ({ args: [command], timeoutNs: TIMEOUT_MS * 1e6 })),
  });

export function withImage(spec: ServiceSpec, image: string): ServiceSpec {
  const container = { ...spec.task?.container, image };
  return ServiceSpec.fromPartial({ ...spec, task: { ...spec.task, container } });
}

export function forced(spec: ServiceSpec): ServiceSpec {
  const forceUpdate = (spec.task?.forceUpdate ?? 0) + 1;
  return ServiceSpec.fromPartial({ ...spec, task: { ...spec.task, forceUpdate } });
}

export class StepCluster {
  readonly cluster: SimulatedCluster;
  /** The steps that were allowed to run, in order. See `stepOf`. */
  readonly started: string[] = [];
  /** The steps that do not succeed. */
  readonly broken = new Map<string, 'fails' | 'hangs'>();
  /** The ids of the replicas that fail. */
  readonly crashed = new Set<string>();
  id = '';
  readonly #services: Services;

  private constructor(cluster: SimulatedCluster, services: Services) {
    this.cluster = cluster;
    this.#services = services;
    cluster.behaviour = (task) => {
      const fate = isPreStart(task) ? this.broken.get(stepOf(task)) : undefined;
      if (this.crashed.has(task.id)) return { end: { state: TaskState.FAILED, afterMs: 1 } };
      if (!isPreStart(task) || fate === 'hangs') return {};
      const state = fate === 'fails' ? TaskState.FAILED : TaskState.COMPLETE;
      return { end: { state, afterMs: STEP_MS } };
    };
    const seen = new Set<string>();
    cluster.fixture.store.onCommit(({ changes }) => {
      for (const { table, object } of changes) {
        if (table !== 'task' || !isPreStart(object) || seen.has(object.id)) continue;
        if (object.desiredState !== TaskState.RUNNING) continue;
        seen.add(object.id);
        this.started.push(stepOf(object));
      }
    });
  }

  static async start(options: SimulatedClusterOptions = {}, services: Services = production) {
    return new StepCluster(await SimulatedCluster.start(options), services);
  }

  get service(): Service {
    return this.cluster.service(this.id);
  }

  get steps(): Task[] {
    return this.cluster.tasks(this.id).filter(isPreStart);
  }

  get replicas(): Task[] {
    return this.cluster.serving(this.id).filter((task) => !isPreStart(task));
  }

  /** Creates a service with the image `web:1`, two replicas and the steps `migrate` and `seed`. */
  async create(fields: Fields = {}, rollback = false): Promise<void> {
    const spec = ServiceSpec.fromPartial({
      name: 'web',
      mode: { $case: 'replicated', value: { replicas: 2 } },
      update: { monitorNs: 100e6 },
      rollback: { monitorNs: 100e6 },
      preStart: stepsOf('migrate', 'seed'),
      ...fields,
    });
    this.id = await this.#services.createService(
      this.#deps,
      withImage(spec, 'web:1'),
      undefined,
      undefined,
      { rollback },
    );
  }

  async update(
    change: (spec: ServiceSpec) => ServiceSpec,
    options: Partial<production.ServiceUpdateOptions> = {},
  ): Promise<void> {
    await this.#versioned((version) =>
      this.#services.updateService(this.#deps, this.id, change(this.service.spec as ServiceSpec), {
        version,
        rollback: false,
        registryAuthFrom: '',
        removeAutoscale: false,
        ...options,
      }),
    );
  }

  deploy(image: string): Promise<void> {
    return this.update((spec) => withImage(spec, image));
  }

  rollBack(): Promise<void> {
    return this.update((spec) => spec, { rollback: true });
  }

  act(action: 'pause' | 'resume'): Promise<void> {
    return this.#versioned((version) => changeRollout(this.#deps, this.id, version, action));
  }

  /** Waits until the update has paused or ended, and the tasks have had time to start. */
  async settle(): Promise<void> {
    const isBusy = () => /updating|started/.test(this.service.updateStatus?.state ?? '');
    await this.cluster.until(() => !isBusy(), 20_000);
    await this.cluster.run(400);
  }

  async untilStepRuns(): Promise<Task> {
    const running = () => this.cluster.serving(this.id).find(isPreStart);
    await this.cluster.until(() => running() !== undefined, 5000);
    return running() as Task;
  }

  /** The operations on services use no other dependencies than those of the store's fixture. */
  get #deps(): ControlDeps {
    return this.cluster.fixture as unknown as ControlDeps;
  }

  /** Like a client, tries again after losing a race against a loop. */
  async #versioned(write: (version: number) => Promise<unknown>, attempts = 5): Promise<void> {
    try {
      await write(this.service.meta?.version ?? 0);
    } catch (error) {
      if (attempts === 1 || !/out of sequence/.test(String(error))) throw error;
      await this.#versioned(write, attempts - 1);
    }
  }
}
