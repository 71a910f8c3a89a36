import type {
  Container,
  ContainerChange,
  ContainerConfig,
  ExecProcess,
  Runtime,
} from '../../../../agent/containers/runtime/types.ts';
import type { Image, Images } from '../../../../agent/image/types.ts';
import type {
  DataPlane,
  LocalTask,
  TaskNetworking,
} from '../../../../agent/network/model/types.ts';
import { ShoalError } from '../../../../shared/errors.ts';

export const IMAGE: Image = {
  id: 'sha256:1111',
  tags: ['web:1'],
  repoDigests: [],
  isLocallyCreated: true,
  architecture: 'amd64',
  os: 'linux',
  createdAt: '',
  author: '',
  sizeBytes: 1,
  diffIds: [],
  layerBytes: [],
  chainId: 'sha256:2222',
  targetDigest: 'sha256:3333',
  history: [],
  config: {
    env: ['PATH=/bin', 'A=image'],
    entrypoint: ['/entry'],
    cmd: ['serve'],
    workingDir: '/www',
    user: 'www',
    exposedPorts: [],
    volumes: [],
    labels: { from: 'image' },
    stopSignal: '',
    healthcheck: undefined,
  },
};

type Life = {
  container: Container;
  ended: PromiseWithResolvers<{ exitCode: number; oomKilled: boolean; atMs: number }>;
};

/** In-memory containers that exit when the test ends them or when they receive a signal in `diesOf`. */
export class FakeRuntime
  implements
    Pick<
      Runtime,
      'prefetch' | 'create' | 'start' | 'kill' | 'remove' | 'list' | 'get' | 'wait' | 'exec'
    >
{
  readonly lives = new Map<string, Life>();
  readonly log: string[] = [];
  readonly prefetched: Image[] = [];
  /** Signals that terminate the main process. */
  diesOf = new Set([15, 9]);
  failCreate: Error | undefined;
  failStart: Error | undefined;
  /** Exit codes of successive exec processes. Once the list is empty, they exit with 0. */
  execs: number[] = [];
  /** Returns the start time of a process. */
  now = (): number => 1;

  prefetch(image: Image): void {
    this.prefetched.push(image);
  }

  put(container: Container): void {
    this.lives.set(container.config.id, { container, ended: Promise.withResolvers() });
  }

  async create(config: ContainerConfig): Promise<void> {
    this.log.push('create');
    if (this.failCreate) throw this.failCreate;
    this.put({ config, state: stateOf('created') });
  }
  async restoreSecrets(_id: string, files: readonly Uint8Array[]): Promise<void> {
    this.log.push(`restore ${files.map((data) => new TextDecoder().decode(data)).join()}`);
  }
  async start(id: string, _signal?: AbortSignal, change?: ContainerChange) {
    this.log.push('start');
    if (this.failStart) throw this.failStart;
    const { config } = this.#life(id).container;
    const state = { ...stateOf('running'), startedAtMs: this.now() };
    if (change === undefined) this.#life(id).container = { config, state };
    else this.put({ config: { ...config, ...change }, state });
    return state;
  }
  async kill(id: string, signal: number): Promise<void> {
    this.log.push(`kill ${signal}`);
    if (this.diesOf.has(signal)) this.end(id, signal === 15 ? 143 : 137);
  }
  async remove(id: string): Promise<void> {
    this.log.push('remove');
    this.lives.delete(id);
  }
  async configure(id: string, change: ContainerChange): Promise<void> {
    const life = this.#life(id);
    life.container = { ...life.container, config: { ...life.container.config, ...change } };
  }
  async list(): Promise<readonly Container[]> {
    return [...this.lives.values()].map(({ container }) => container);
  }
  async get(id: string): Promise<Container | undefined> {
    return this.lives.get(id)?.container;
  }
  wait(id: string): Promise<{ exitCode: number; oomKilled: boolean; atMs: number }> {
    return this.#life(id).ended.promise;
  }
  async exec(): Promise<ExecProcess> {
    const exitCode = this.execs.shift() ?? 0;
    return {
      pid: 7,
      output: async function* () {
        yield { stream: 1, data: new TextEncoder().encode(`exit\n  ${exitCode}\n`) };
      },
      writeStdin: async () => undefined,
      closeStdin: async () => undefined,
      resize: async () => undefined,
      wait: async () => exitCode,
      kill: async () => undefined,
    };
  }
  end(id: string, exitCode: number, oomKilled = false): void {
    const life = this.#life(id);
    const {
      config,
      state: { startedAtMs },
    } = life.container;
    life.container = { config, state: { ...stateOf('exited'), startedAtMs, exitCode, oomKilled } };
    life.ended.resolve({ exitCode, oomKilled, atMs: 2 });
  }
  get onlyId(): string {
    const [id] = this.lives.keys();
    if (id === undefined) throw new Error('no container');
    return id;
  }
  #life(id: string): Life {
    const life = this.lives.get(id);
    if (life === undefined) throw new ShoalError('not-found', `no container ${id}`);
    return life;
  }
}

export function stateOf(status: Container['state']['status']): Container['state'] {
  return {
    status,
    pid: status === 'running' || status === 'paused' ? 42 : 0,
    exitCode: 0,
    oomKilled: false,
    startedAtMs: 1,
    finishedAtMs: 0,
    error: '',
  };
}

/** Applies every view immediately. Tests can lower `appliedRevision` to simulate a lagging data plane. */
export class FakeDataPlane
  implements
    Pick<
      DataPlane,
      | 'attach'
      | 'detach'
      | 'untilBroken'
      | 'adopt'
      | 'setView'
      | 'updateView'
      | 'appliedRevision'
      | 'onApplied'
    >
{
  readonly log: string[] = [];
  appliedRevision = Number.POSITIVE_INFINITY;
  #listener: (revision: number) => void = () => undefined;
  failures: Error[] = [];
  readonly broken = Promise.withResolvers<string>();
  async attach(task: LocalTask): Promise<TaskNetworking> {
    this.log.push('attach');
    const failure = this.failures.shift();
    if (failure) throw failure;
    return {
      netnsPath: `/run/netns/${task.taskId}`,
      nameservers: ['169.254.1.1'],
      sysctls: {},
      hostPorts: [],
      interfaces: [],
    };
  }
  untilBroken(): Promise<string> {
    return this.broken.promise;
  }
  async detach(): Promise<void> {
    this.log.push('detach');
  }
  async adopt(tasks: readonly LocalTask[]): Promise<void> {
    this.log.push(`adopt ${tasks.map(({ taskId }) => taskId).join()}`);
  }
  setView(): void {
    this.log.push('view');
  }
  updateView(): void {
    this.log.push('view');
  }
  onApplied(listener: (revision: number) => void): () => void {
    this.#listener = listener;
    return () => {
      this.#listener = () => undefined;
    };
  }
  apply(revision: number): void {
    this.appliedRevision = revision;
    this.#listener(revision);
  }
}

export class FakeImages implements Pick<Images, 'ensure' | 'get'> {
  failure: Error | undefined;
  image = IMAGE;
  async ensure(): Promise<Image> {
    if (this.failure) throw this.failure;
    return this.image;
  }
  async get(): Promise<Image> {
    return this.image;
  }
}
