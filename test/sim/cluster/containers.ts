import type {
  Container,
  ContainerChange,
  Runtime,
} from '../../../agent/containers/runtime/types.ts';
import { sleep } from '../../../shared/clock.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { TASK_ID_LABEL } from '../../../shared/labels/names.ts';
import { SIGKILL } from '../../../shared/model/container/signal.ts';
import { stateOf } from '../../agent/cluster/task/fakes.ts';
import type { Process, World } from './world.ts';

/** Observes the containers that actually run, independently of the managers' state. */
export interface Witness {
  /** Returns a task, even if it has been removed from the store. */
  task(id: string): Task;
  started(task: Task): void;
  exited(task: Task, exitCode: number): void;
}

type Used =
  | 'configure'
  | 'prefetch'
  | 'create'
  | 'start'
  | 'kill'
  | 'remove'
  | 'list'
  | 'get'
  | 'wait';
type Life = {
  container: Container;
  isSignalled?: true;
  readonly task: Task;
  readonly waiters: (() => void)[];
};

/** The simulated containers of one host, which outlive its daemon. Jobs and the image `crashing` exit on their own. */
export class Containers {
  readonly #world: World;
  readonly #witness: Witness;
  readonly #lives = new Map<string, Life>();

  constructor(world: World, witness: Witness) {
    this.#world = world;
    this.#witness = witness;
  }

  running(): Task[] {
    return [...this.#lives.values()].filter(isRunning).map(({ task }) => task);
  }

  /** Takes the containers that a copy of another server's disk has. None of them runs. */
  copyFrom(original: Containers): void {
    for (const [id, life] of original.#lives) {
      const state = isRunning(life)
        ? { ...stateOf('exited'), exitCode: 255 }
        : life.container.state;
      this.#lives.set(id, {
        container: { ...life.container, state },
        task: life.task,
        waiters: [],
      });
    }
  }

  killAll(): void {
    for (const life of this.#lives.values()) this.#exit(life, 255);
  }

  runtimeFor(daemon: Process): Runtime {
    const { random, clock } = this.#world;
    const runtime: Pick<Runtime, Used> = {
      list: async () => [...this.#lives.values()].map(({ container }) => container),
      get: async (id) => this.#lives.get(id)?.container,
      prefetch: () => undefined,
      create: async (config) => {
        const task = this.#witness.task(config.labels[TASK_ID_LABEL] ?? '');
        const container = { config, state: stateOf('created') };
        this.#lives.set(config.id, { container, task, waiters: [] });
      },
      configure: async (id, change) => this.#configure(id, change),
      start: async (id, _signal, change = {}) => {
        this.#configure(id, change);
        await sleep(daemon, random.between(20, 300));
        return this.#start(this.#life(id));
      },
      kill: async (id, signal) => {
        const life = this.#life(id);
        life.isSignalled = true;
        const takesMs = signal === SIGKILL ? 1 : random.pick([10, 10, 200, 200, 2_000, 60_000]);
        clock.later(takesMs, () => this.#exit(life, 128 + signal));
      },
      remove: async (id) => {
        const life = this.#lives.get(id);
        if (life !== undefined) this.#exit(life, 128 + SIGKILL);
        this.#lives.delete(id);
      },
      wait: async (id) => {
        const life = this.#life(id);
        if (isRunning(life)) await new Promise<void>((resolve) => life.waiters.push(resolve));
        await sleep(daemon, 0);
        return { ...life.container.state, atMs: daemon.now() };
      },
    };
    return runtime as Runtime;
  }

  #configure(id: string, change: ContainerChange): void {
    const life = this.#life(id);
    life.container = { ...life.container, config: { ...life.container.config, ...change } };
  }

  #start(life: Life): Container['state'] {
    const { random, clock } = this.#world;
    const state = { ...stateOf('running'), startedAtMs: clock.now() };
    life.container = { ...life.container, state };
    const { task } = life;
    this.#witness.started(task);
    if (task.spec?.container?.image.startsWith('crashing')) {
      clock.later(random.between(10, 2_000), () => this.#exit(life, 1));
    } else if (task.jobIteration !== undefined) {
      const exitCode = random.chance(0.1) ? 1 : 0;
      const takesMs = random.between(1, random.pick([100, 5_000, 30_000]));
      clock.later(takesMs, () => this.#exit(life, life.isSignalled ? 1 : exitCode));
    }
    return state;
  }

  #exit(life: Life, exitCode: number): void {
    if (!isRunning(life)) return;
    const { startedAtMs } = life.container.state;
    life.container = { ...life.container, state: { ...stateOf('exited'), startedAtMs, exitCode } };
    this.#witness.exited(life.task, exitCode);
    for (const wake of life.waiters.splice(0)) wake();
  }

  #life(id: string): Life {
    const life = this.#lives.get(id);
    if (life === undefined) throw new Error(`no container ${id}`);
    return life;
  }
}

function isRunning({ container }: Life): boolean {
  return container.state.status === 'running';
}
