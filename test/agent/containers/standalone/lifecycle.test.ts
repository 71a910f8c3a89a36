import test from 'ava';
import { HealthStore } from '../../../../agent/containers/common/health-store.ts';
import { LocalEventBus } from '../../../../agent/containers/events/events.ts';
import { Broadcast } from '../../../../agent/containers/runtime/broadcast.ts';
import type { StandaloneRecord } from '../../../../agent/containers/runtime/standalone-record.ts';
import type {
  Container,
  ContainerChange,
  ContainerConfig,
  Runtime,
  RuntimeEvent,
} from '../../../../agent/containers/runtime/types.ts';
import { Lifecycle } from '../../../../agent/containers/standalone/lifecycle.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { silentLog } from '../../../../shared/log.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import fc from '../../../support/properties.ts';

const RECORD: StandaloneRecord = {
  config: {},
  hostConfig: {},
  networkingConfig: {},
  autoRemove: false,
  restartPolicy: { name: 'no', maximumRetryCount: 0 },
  restartCount: 0,
  stopped: false,
};

/** A fake host whose containers and clock survive daemon restarts. */
class Host {
  readonly clock = new ManualClock();
  readonly containers = new Map<string, Container>();
  readonly log: string[] = [];
  failStart: Error | undefined;
  failConfigure: Error | undefined;
  failRemove: Error | undefined;
  /** Container starts block until this promise resolves. */
  starting: Promise<void> = Promise.resolve();
  readonly #events = new Broadcast<RuntimeEvent>({ kind: 'resync' });
  #ends: (() => void)[] = [];
  #stop = new AbortController();

  add(record: Partial<StandaloneRecord>, status: Container['state']['status'] = 'created'): string {
    const config = containerConfig('', { standalone: { ...RECORD, ...record } });
    this.#put(config, { status });
    return config.id;
  }

  /** Starts or restarts the daemon's lifecycle controller. */
  async boot(): Promise<Lifecycle> {
    this.#stop.abort();
    this.#stop = new AbortController();
    const lifecycle: Lifecycle = new Lifecycle({
      runtime: this.#runtime(),
      connections: {
        connect: async () => {
          this.log.push('connect');
          return undefined;
        },
        disconnect: async () => void this.log.push('disconnect'),
      },
      health: new HealthStore(),
      events: new LocalEventBus(this.clock),
      // Like StandaloneContainers.remove, this calls back into the lifecycle.
      remove: (id) =>
        lifecycle.endFor(id, false, async () => {
          if (this.failRemove !== undefined) throw this.failRemove;
          if (this.status(id) === 'running') throw new Error('the container is running');
          this.log.push('remove');
          this.containers.delete(id);
        }),
      clock: this.clock,
      log: silentLog,
    });
    void lifecycle.follow(this.#stop.signal);
    await lifecycle.open();
    await this.clock.advance(0);
    return lifecycle;
  }

  /** Makes the container's process exit after it has run for `ranMs`. */
  async end(id: string, exitCode: number, ranMs = 0): Promise<void> {
    await this.clock.advance(ranMs);
    const { config, state } = this.get(id);
    const atMs = this.clock.now();
    this.#put(config, { ...state, status: 'exited', pid: 0, exitCode, finishedAtMs: atMs });
    for (const tell of this.#ends.splice(0)) tell();
    const { startedAtMs } = state;
    this.#events.emit({ kind: 'exit', id, exitCode, oomKilled: false, startedAtMs, atMs, config });
    await this.clock.advance(0);
  }

  /** Simulates reconnecting to containerd. */
  async resync(): Promise<void> {
    this.#events.emit({ kind: 'resync' });
    await this.clock.advance(0);
  }

  get(id: string): Container {
    const container = this.containers.get(id);
    if (container === undefined) throw new Error(`no container ${id}`);
    return container;
  }

  status(id: string): string | undefined {
    return this.containers.get(id)?.state.status;
  }

  #put(config: ContainerConfig, state: Partial<Container['state']>): void {
    const times = { startedAtMs: 0, finishedAtMs: 0 };
    const fresh = { pid: 0, exitCode: 0, oomKilled: false, error: '', status: 'created' } as const;
    this.containers.set(config.id, { config, state: { ...fresh, ...times, ...state } });
  }

  #runtime(): Runtime {
    const part: Partial<Runtime> = {
      list: async () => [...this.containers.values()],
      get: async (id) => this.containers.get(id),
      configure: async (id: string, change: ContainerChange) => {
        if (this.failConfigure !== undefined) throw this.failConfigure;
        const { config, state } = this.get(id);
        this.#put({ ...config, ...change }, state);
      },
      start: async (id) => {
        this.log.push('start');
        if (this.failStart !== undefined) throw this.failStart;
        await this.starting;
        const startedAtMs = this.clock.now();
        this.#put(this.get(id).config, { status: 'running', pid: 42, startedAtMs });
        return { pid: 42, startedAtMs };
      },
      kill: async (id, signal) => {
        this.log.push(`kill ${signal}`);
        await this.end(id, 128 + signal);
      },
      wait: async (id) => {
        if (this.status(id) === 'running') await new Promise<void>((end) => this.#ends.push(end));
        return { exitCode: this.get(id).state.exitCode, oomKilled: false, atMs: 0 };
      },
      events: (signal) => this.#events.listen(signal),
    };
    return part as Runtime;
  }
}

const ALWAYS = { restartPolicy: { name: 'always', maximumRetryCount: 0 } } as const;

test('an exited container is restarted after a delay, and its restart count increases', async (t) => {
  const host = new Host();
  const id = host.add(ALWAYS);
  const lifecycle = await host.boot();
  await lifecycle.start(id);
  await host.end(id, 1);
  t.is(host.status(id), 'exited');
  t.true(lifecycle.isRestarting(id));
  await host.clock.advance(99);
  t.is(host.status(id), 'exited');
  await host.clock.advance(1);
  t.is(host.status(id), 'running');
  t.false(lifecycle.isRestarting(id));
  t.is(host.get(id).config.standalone?.restartCount, 1);
  t.deepEqual(host.log, ['connect', 'start', 'disconnect', 'connect', 'start']);
});

test('a manually stopped container with restart=always stays stopped until the daemon restarts', async (t) => {
  const host = new Host();
  const id = host.add(ALWAYS);
  const lifecycle = await host.boot();
  await lifecycle.start(id);
  t.true(await lifecycle.stop(id));
  await host.clock.advance(120_000);
  t.is(host.status(id), 'exited');
  t.false(await lifecycle.stop(id), 'it is stopped already');
  await host.boot();
  t.is(host.status(id), 'running');
});

test('unless-stopped preserves a stop across a daemon restart, and a start clears it', async (t) => {
  const host = new Host();
  const id = host.add({ restartPolicy: { name: 'unless-stopped', maximumRetryCount: 0 } });
  await (await host.boot()).start(id);
  await (await host.boot()).stop(id);
  const lifecycle = await host.boot();
  t.is(host.status(id), 'exited');
  await lifecycle.start(id);
  await host.end(id, 0);
  await host.clock.advance(100);
  t.is(host.status(id), 'running');
});

test('a stop cancels a pending restart', async (t) => {
  const host = new Host();
  const id = host.add(ALWAYS);
  const lifecycle = await host.boot();
  await lifecycle.start(id);
  await host.end(id, 1);
  t.true(await lifecycle.stop(id));
  await host.clock.advance(60_000);
  t.is(host.status(id), 'exited');
});

test('a container that exited while the daemon was down is restarted, or removed with --rm', async (t) => {
  const host = new Host();
  const again = host.add(ALWAYS, 'exited');
  const gone = host.add({ autoRemove: true }, 'exited');
  const made = host.add({ ...ALWAYS, autoRemove: true });
  const left = host.add({}, 'exited');
  await host.boot();
  const found = [again, gone, made, left].map((id) => host.status(id));
  t.deepEqual(found, ['running', undefined, 'created', 'exited']);
});

test('on-failure restarts a container that exited with code 0 because the host shut down', async (t) => {
  const host = new Host();
  const policy = { restartPolicy: { name: 'on-failure', maximumRetryCount: 0 } } as const;
  const [completed, interrupted] = [host.add(policy, 'exited'), host.add(policy, 'exited')];
  const { config, state } = host.get(interrupted);
  host.containers.set(interrupted, { config, state: { ...state, isHostShutdown: true } });
  await host.boot();
  t.deepEqual([host.status(completed), host.status(interrupted)], ['exited', 'running']);
});

test('--rm removes an exited container, but not during docker restart', async (t) => {
  const host = new Host();
  const id = host.add({ autoRemove: true });
  const lifecycle = await host.boot();
  await lifecycle.start(id);
  await lifecycle.restart(id);
  t.is(host.status(id), 'running');
  await host.end(id, 0);
  t.is(host.status(id), undefined);
});

test('a failed restart is retried with backoff', async (t) => {
  const host = new Host();
  const id = host.add(ALWAYS);
  const lifecycle = await host.boot();
  await lifecycle.start(id);
  host.failStart = new Error('a port is taken');
  await host.end(id, 0);
  await host.clock.advance(100);
  t.true(lifecycle.isRestarting(id));
  await host.clock.advance(199);
  host.failStart = undefined;
  await host.clock.advance(1);
  t.is(host.status(id), 'running');
  t.is(host.get(id).config.standalone?.restartCount, 2);
});

test('a failed start releases the networks, and removes the container with --rm', async (t) => {
  const host = new Host();
  const id = host.add({ autoRemove: true });
  const lifecycle = await host.boot();
  host.failStart = new Error('no such file or directory');
  await t.throwsAsync(lifecycle.start(id), { message: 'no such file or directory' });
  t.deepEqual(host.log, ['connect', 'start', 'disconnect', 'remove']);
});

test('a container that is being removed cannot be started', async (t) => {
  const host = new Host();
  const id = host.add(ALWAYS);
  const lifecycle = await host.boot();
  await lifecycle.start(id);
  await lifecycle.endFor(id, true, async () => void host.containers.delete(id));
  await host.clock.advance(60_000);
  t.deepEqual(host.log, ['connect', 'start', 'kill 9', 'disconnect']);
});

test('a signal sent while a container is starting is delivered to it', async (t) => {
  const host = new Host();
  const id = host.add({});
  const lifecycle = await host.boot();
  const { promise, resolve } = Promise.withResolvers<void>();
  host.starting = promise;
  const started = lifecycle.start(id);
  const killed = lifecycle.kill(id, 15);
  resolve();
  await started;
  t.true(await killed);
  t.false(await lifecycle.kill(id, 15), 'it has ended');
});

test('operations that fail during a containerd outage run after it recovers', async (t) => {
  const host = new Host();
  const [again, gone] = [host.add(ALWAYS), host.add({ autoRemove: true })];
  const lifecycle = await host.boot();
  await lifecycle.start(again);
  await lifecycle.start(gone);
  host.failConfigure = new Error('containerd is away');
  host.failRemove = new Error('containerd is away');
  await host.end(again, 0);
  await host.end(gone, 0);
  await host.clock.advance(100);
  t.deepEqual([host.status(again), host.status(gone)], ['exited', 'exited']);
  host.failConfigure = undefined;
  host.failRemove = undefined;
  await host.resync();
  await host.clock.advance(200);
  t.deepEqual([host.status(again), host.status(gone)], ['running', undefined]);
});

test('a start with an unknown outcome keeps its networks until the container is known not to run', async (t) => {
  const host = new Host();
  const id = host.add({});
  const lifecycle = await host.boot();
  host.failStart = new ShoalError('unavailable', 'containerd is away');
  await t.throwsAsync(lifecycle.start(id), { message: 'containerd is away' });
  t.deepEqual(host.log, ['connect', 'start']);
  await host.resync();
  t.deepEqual(host.log, ['connect', 'start', 'disconnect']);
});

test("concurrent changes to a container's record are serialized", async (t) => {
  const host = new Host();
  const id = host.add({});
  const lifecycle = await host.boot();
  const count = () =>
    lifecycle.updateRecord(id, ({ restartCount }) => ({ restartCount: restartCount + 1 }));
  await Promise.all([count(), count(), count()]);
  t.is(host.get(id).config.standalone?.restartCount, 3);
});

test('a stop succeeds on a read-only disk, and is saved once the disk is writable', async (t) => {
  const host = new Host();
  const id = host.add(ALWAYS);
  const lifecycle = await host.boot();
  await lifecycle.start(id);
  host.failConfigure = new Error('write meta.db: read-only file system');
  t.true(await lifecycle.stop(id));
  t.false(lifecycle.isRestarting(id));
  await host.clock.advance(60_000);
  host.failConfigure = undefined;
  await host.clock.advance(60_000);
  t.is(host.status(id), 'exited');
  t.true(host.get(id).config.standalone?.stopped);
});

test('a start discards a stop that could not be saved', async (t) => {
  const host = new Host();
  const id = host.add(ALWAYS);
  const lifecycle = await host.boot();
  await lifecycle.start(id);
  host.failConfigure = new Error('write meta.db: no space left on device');
  await lifecycle.stop(id);
  host.failConfigure = undefined;
  await lifecycle.start(id);
  await host.clock.advance(60_000);
  t.false(host.get(id).config.standalone?.stopped);
});

const scenarios = fc.record({
  policy: fc.constantFrom<Partial<StandaloneRecord>>(
    {},
    ALWAYS,
    ALWAYS,
    { autoRemove: true },
    { restartPolicy: { name: 'on-failure', maximumRetryCount: 2 } },
  ),
  steps: fc.array(
    fc.oneof(
      fc.constantFrom('start', 'start', 'stop', 'restart', 'kill', 'exit', 'exit', 'resync'),
      fc.constantFrom('start', 'exit', 'starts fail', 'containerd is down', 'starts succeed'),
      fc.constantFrom(0, 0, 100, 500),
    ),
    { maxLength: 20, size: 'max' },
  ),
});
type Scenario = typeof scenarios extends fc.Arbitrary<infer T> ? T : never;

/** Plays a scenario in which the calls overlap, except where a number advances the clock. Then stops the container. */
async function play({ policy, steps }: Scenario) {
  const host = new Host();
  const id = host.add(policy);
  const lifecycle = await host.boot();
  let pending = 0;
  const call = (promise: Promise<unknown>) => {
    pending += 1;
    void Promise.allSettled([promise]).then(() => {
      pending -= 1;
    });
  };
  // A stop that overlaps a start can wait for its grace period.
  const finishCalls = async () => {
    for (let rounds = 0; pending > 0; rounds++) {
      if (rounds === 100) throw new Error('a call never returned');
      await host.clock.advance(10_000);
    }
  };
  for (const step of steps) {
    if (typeof step === 'number') await host.clock.advance(step);
    if (step === 'start') call(lifecycle.start(id));
    if (step === 'stop') call(lifecycle.stop(id));
    if (step === 'restart') call(lifecycle.restart(id));
    if (step === 'kill') call(lifecycle.kill(id, 9));
    if (step === 'exit' && host.status(id) === 'running') call(host.end(id, 1));
    if (step === 'resync') await host.resync();
    if (step === 'starts fail') host.failStart = new Error('injected');
    if (step === 'containerd is down') host.failStart = new ShoalError('unavailable', 'injected');
    if (step === 'starts succeed') host.failStart = undefined;
  }
  await finishCalls();
  host.failStart = undefined;
  await host.resync();
  if (host.containers.has(id)) await lifecycle.stop(id);
  await host.clock.advance(120_000);
  return { host, id, lifecycle };
}

test('after any scenario and a stop, a container stays stopped and holds no resources', async (t) => {
  await fc.assert(
    fc.asyncProperty(scenarios, async (scenario) => {
      const { host, id, lifecycle } = await play(scenario);
      t.not(host.status(id), 'running');
      t.false(lifecycle.isRestarting(id));
      t.is(host.clock.timers, 0);
      const networks = host.log.filter((call) => call.endsWith('connect'));
      t.regex(networks.map((call) => `${call} `).join(''), /^(connect disconnect )*$/);
    }),
  );
});
