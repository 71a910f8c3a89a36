import test from 'ava';
import type { ContainerConfig, RuntimeEvent } from '../../../../agent/containers/runtime/types.ts';
import { type Counters, INITIAL_COUNTERS } from '../../../../agent/containers/usage/counters.ts';
import { DAY_MS, isProfiles } from '../../../../agent/containers/usage/profile.ts';
import { type UsageProfiles, UsageRecorder } from '../../../../agent/containers/usage/recorder.ts';
import { neededBytes, unreclaimableBytes } from '../../../../agent/containers/usage/size.ts';
import { SizeReporter } from '../../../../agent/containers/usage/size-reporter.ts';
import { Channel } from '../../../../shared/async/channel.ts';
import { MIB } from '../../../../shared/docker/units.ts';
import type { ServiceMemory } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { PRE_START_STEP_LABEL, SERVICE_ID_LABEL } from '../../../../shared/labels/names.ts';
import { silentLog } from '../../../../shared/log.ts';
import { containerConfig, standaloneRecord } from '../../../support/container-config.ts';
import { ManualClock, settle } from '../../../support/manual-clock.ts';

const MINUTE_MS = 60_000;
const LIMITS = { nanoCpus: 0, memoryBytes: 64 * MIB, memoryReservationBytes: 0, pids: 0 };
const taskContainer = (fields: Partial<ContainerConfig> = {}) =>
  containerConfig('', { labels: { [SERVICE_ID_LABEL]: 'web' }, resources: LIMITS, ...fields });

/** A host whose state outlives its recorders, like the cgroups and the disk outlive shoald. */
class Host {
  readonly clock = new ManualClock();
  readonly cgroups = new Map<string, Counters>();
  readonly sizes = new Map<string, number>();
  readonly reports: ServiceMemory[] = [];
  running: ContainerConfig[] = [];
  saved = '{}';
  savedHistory: string | undefined;
  saves = 0;

  async start() {
    const events = new Channel<RuntimeEvent>(100);
    const state = {
      pid: 1,
      exitCode: 0,
      oomKilled: false,
      startedAtMs: 0,
      finishedAtMs: 0,
      error: '',
    };
    const recorder = new UsageRecorder({
      runtime: {
        events: () => events,
        list: async () =>
          this.running.map((config) => ({ config, state: { ...state, status: 'running' } })),
      },
      read: (id) => this.cgroups.get(id),
      readSize: (id) => this.sizes.get(id),
      file: {
        load: async () => JSON.parse(this.saved) as UsageProfiles,
        save: async (profiles) => {
          this.saved = JSON.stringify(profiles);
          this.saves += 1;
        },
      },
      historyFile: {
        load: async () => this.savedHistory && JSON.parse(this.savedHistory),
        save: async (history) => {
          this.savedHistory = JSON.stringify(history);
        },
      },
      clock: this.clock,
      log: silentLog,
    });
    const reporter = new SizeReporter({
      sizes: () => recorder.sizes(),
      send: ({ services }) => this.reports.push(...services),
      clock: this.clock,
    });
    recorder.onSizes(() => reporter.report());
    const done = recorder.run(new AbortController().signal);
    await settle();
    const emit = async (event: RuntimeEvent) => {
      await events.push(event);
      await settle();
    };
    return {
      days: () => recorder.profiles(['web']).web?.days ?? [],
      current: () => recorder.current(['web']),
      recorder,
      reconnect: () => reporter.repeat(),
      emit,
      begin: (config: ContainerConfig) => {
        this.running.push(config);
        return emit({ kind: 'start', id: config.id, config });
      },
      exit: (config: ContainerConfig, oomKilled: boolean, exitCode = oomKilled ? 137 : 0) =>
        emit({
          kind: 'exit',
          id: config.id,
          config,
          oomKilled,
          exitCode,
          startedAtMs: 0,
          atMs: 0,
        }),
      stop: () => {
        events.close();
        return done;
      },
    };
  }

  /** Gives a container a size, and page cache that fills the host. */
  use(config: ContainerConfig, mebibytes: number): void {
    this.sizes.set(config.id, mebibytes * MIB);
    this.set(config, { workingSetBytes: 8_000 * MIB, peakBytes: 8_000 * MIB });
  }

  /** Reports whether the last reported peak is `mebibytes`, within the error of a bucket. */
  hasReported(mebibytes: number): boolean {
    const peak = (this.reports.at(-1)?.peakBytes ?? 0) / MIB;
    return peak >= mebibytes && peak <= 1.05 * mebibytes;
  }

  set({ id }: ContainerConfig, counters: Partial<Counters>): void {
    this.cgroups.set(id, { ...INITIAL_COUNTERS, ...counters });
  }
}

test('a host without tasks has no timer and writes no file', async (t) => {
  const host = new Host();
  const shoald = await host.start();
  await shoald.begin(taskContainer({ standalone: standaloneRecord() }));
  t.is(host.clock.timers, 0);
  await shoald.stop();
  t.is(host.saves, 0);
});

test('usage survives a restart of shoald, and expires after eight days', async (t) => {
  const host = new Host();
  const config = taskContainer();
  const first = await host.start();
  await first.begin(config);
  host.set(config, { cpuNs: 30e9, workingSetBytes: 10 * MIB, peakBytes: 40 * MIB });
  await host.clock.advance(MINUTE_MS);
  t.is(host.saves, 0);
  await first.stop();
  t.true(isProfiles(JSON.parse(host.saved)));

  // CPU time from before the restart must not be attributed to the first interval after it.
  host.set(config, { cpuNs: 900e9 });
  const second = await host.start();
  host.set(config, { cpuNs: 906e9, workingSetBytes: 10 * MIB });
  await host.clock.advance(MINUTE_MS);
  t.like(second.days()[0], { samples: 2, peakCores: 0.5, peakBytes: 40 * MIB });
  await host.clock.advance(30 * MINUTE_MS);
  t.is(host.saves, 2);
  await second.exit(config, false);
  await host.clock.advance(9 * DAY_MS);
  t.is(host.clock.timers, 0);
  t.deepEqual(second.days(), []);
});

test('each OOM kill counts once, also if the cgroup is gone or only a child was killed', async (t) => {
  const host = new Host();
  const shoald = await host.start();
  const [main, gone, child] = [taskContainer(), taskContainer(), taskContainer()];
  for (const config of [main, gone, child]) await shoald.begin(config);
  for (const config of [main, child]) {
    host.set(config, { oomKills: 1, peakBytes: 64 * MIB });
    await shoald.emit({ kind: 'oom', id: config.id, config });
  }
  await shoald.exit(main, true);
  await shoald.exit(gone, true);
  await host.clock.advance(MINUTE_MS);
  t.like(shoald.days()[0], { oomKills: 3, oomBytes: 64 * MIB });
});

test('a task that is shorter than the interval is measured at its exit', async (t) => {
  const host = new Host();
  const shoald = await host.start();
  const config = taskContainer();
  await shoald.begin(config);
  await host.clock.advance(4_000);
  host.set(config, { cpuNs: 2e9, peakBytes: 30 * MIB, inactiveFileBytes: 10 * MIB });
  await shoald.exit(config, false);
  t.like(shoald.days()[0], { samples: 1, peakCores: 0.5, peakBytes: 20 * MIB, oomKills: 0 });
});

test('a task that fails during its startup is not measured', async (t) => {
  const host = new Host();
  const shoald = await host.start();
  const config = taskContainer();
  await shoald.begin(config);
  host.set(config, { peakBytes: MIB });
  await shoald.exit(config, false, 1);
  t.deepEqual(shoald.days(), []);
});

test('a damaged file does not stop the recording', async (t) => {
  const host = new Host();
  host.saved = '{"web":';
  const shoald = await host.start();
  const config = taskContainer();
  await shoald.begin(config);
  await shoald.exit(config, true);
  await shoald.stop();
  t.true(isProfiles(JSON.parse(host.saved)));
});

test('current() averages the CPU usage since its previous call, and records nothing', async (t) => {
  const host = new Host();
  const config = taskContainer();
  const shoald = await host.start();
  await shoald.begin(config);
  await shoald.begin(taskContainer({ labels: { [SERVICE_ID_LABEL]: 'other' } }));
  const after = async (ms: number, cpuNs: number, workingSetBytes: number) => {
    await host.clock.advance(ms);
    host.set(config, { cpuNs, workingSetBytes });
    return shoald.current();
  };
  t.deepEqual(await after(100, 1e8, 1), [{ serviceId: 'web', memoryBytes: 1 }]);
  t.deepEqual(await after(1_900, 2e9, 2), [{ serviceId: 'web', cores: 1, memoryBytes: 2 }]);
  t.like(await after(4_000, 3e9, 3), [{ cores: 0.25, memoryBytes: 3 }]);
  t.like(await after(10, 3e9, 4), [{ cores: 0.25, memoryBytes: 4 }]);
  t.deepEqual(shoald.days(), []);
  // The last round was 10 s before this call, and the previous call is too old to count.
  t.like(await after(2 * MINUTE_MS + 3_990, 8e9, 5), [{ cores: 0.5 }]);
  await shoald.exit(config, false);
  t.deepEqual(shoald.current(), []);
});

test('the size of a container excludes all page cache, but includes shared memory', (t) => {
  const v1 = 'rss 1\ntotal_cache 900\ntotal_rss 50\ntotal_shmem 20\ntotal_active_file 800\n';
  const v2 = 'anon 50\nfile 900\nshmem 20\nactive_file 800\nslab_reclaimable 300\npagetables 2\n';
  t.deepEqual([unreclaimableBytes(1, v1), unreclaimableBytes(2, v2)], [70, 72]);
  t.deepEqual([unreclaimableBytes(2, ''), unreclaimableBytes(2, 'anon x')], [undefined, undefined]);
});

test('the size of a container includes its swapped memory once', (t) => {
  t.is(neededBytes(1, 'total_rss 50\ntotal_swap 30\n', ''), 80);
  t.is(neededBytes(2, 'anon 50\nswapcached 10\n', '30\n'), 70);
  t.deepEqual([neededBytes(2, 'anon 50\n', ''), neededBytes(2, '', '')], [50, undefined]);
});

test('page cache that the kernel has reclaimed before a kill does not count as memory use', async (t) => {
  const host = new Host();
  const shoald = await host.start();
  const config = taskContainer({ resources: { ...LIMITS, memoryBytes: 0 } });
  await shoald.begin(config);
  host.sizes.set(config.id, MIB);
  host.set(config, { peakBytes: 452 * MIB, inactiveFileBytes: 450 * MIB, workingSetBytes: MIB });
  await host.clock.advance(10_000);
  host.set(config, { peakBytes: 452 * MIB, inactiveFileBytes: 0 });
  await shoald.exit(config, true);
  t.like(shoald.days()[0], { oomKills: 1, oomBytes: 2 * MIB, peakBytes: 2 * MIB });
});

test("a new task's size is reported within seconds, and follows its growth", async (t) => {
  const host = new Host();
  const shoald = await host.start();
  const config = taskContainer();
  await shoald.begin(config);
  for (const [mebibytes, afterMs] of [
    [10, 2_000],
    [40, 4_000],
    [100, 20_000],
    [200, 35_000],
  ] as const) {
    host.use(config, mebibytes);
    await host.clock.advance(afterMs);
    t.true(host.hasReported(mebibytes), `${mebibytes} MiB`);
  }
  t.is(host.clock.timers, 1);
});

test('the size after the first minute is reported beside the peak of the start', async (t) => {
  const host = new Host();
  const shoald = await host.start();
  const [first, second] = [taskContainer(), taskContainer()];
  const reported = () =>
    [host.reports.at(-1)?.peakBytes, host.reports.at(-1)?.settledBytes].map(
      (bytes) => bytes && Math.round(bytes / MIB / 50) * 50,
    );
  host.use(first, 400);
  await shoald.begin(first);
  await host.clock.advance(30_000);
  t.deepEqual(reported(), [400, undefined]);
  host.use(first, 50);
  await host.clock.advance(35_000);
  t.deepEqual(reported(), [400, 50]);
  host.use(second, 500);
  await shoald.begin(second);
  await host.clock.advance(30_000);
  t.deepEqual(reported(), [500, 50]);
  await host.clock.advance(35_000);
  t.deepEqual(reported(), [500, 500]);
});

test('an unchanged size is repeated every five minutes and after a reconnect', async (t) => {
  const host = new Host();
  const shoald = await host.start();
  const config = taskContainer();
  host.use(config, 50);
  await shoald.begin(config);
  await host.clock.advance(20 * MINUTE_MS);
  t.is(host.reports.length, 6, 'one more follows the start');
  shoald.reconnect();
  t.is(host.reports.length, 7);
  t.like(host.reports.at(-1), { serviceId: 'web', observedMs: 20 * MINUTE_MS, isReset: false });
  await shoald.stop();
  await host.start();
  t.like(host.reports[7], { observedMs: 20 * MINUTE_MS });
});

test('a short spike does not raise the size of an old task, but a larger new task does', async (t) => {
  const host = new Host();
  const shoald = await host.start();
  const [old, next] = [taskContainer(), taskContainer()];
  host.use(old, 50);
  await shoald.begin(old);
  await host.clock.advance(300 * MINUTE_MS);
  host.use(old, 500);
  await host.clock.advance(MINUTE_MS);
  t.true(host.hasReported(50));
  host.use(next, 200);
  await shoald.begin(next);
  await host.clock.advance(2_000);
  t.true(host.hasReported(200));
});

test('only a new version after an OOM kill discards the measured size', async (t) => {
  const host = new Host();
  const shoald = await host.start();
  const run = async (specVersion: number, mebibytes: number) => {
    const config = taskContainer({ specVersion });
    host.use(config, mebibytes);
    await shoald.begin(config);
    await host.clock.advance(5 * MINUTE_MS);
    return config;
  };
  await shoald.exit(await run(1, 500), false);
  await shoald.exit(await run(2, 20), true);
  await run(2, 400);
  t.true(host.hasReported(500));
  // The outdated task is still running.
  await run(3, 30);
  t.true(host.hasReported(30));
  t.true(host.reports.at(-1)?.isReset);
  t.like(shoald.days()[0], { oomKills: 1 });
});

test("a pre_start step does not count toward its service's size", async (t) => {
  const host = new Host();
  const shoald = await host.start();
  const step = taskContainer({
    labels: { [SERVICE_ID_LABEL]: 'web', [PRE_START_STEP_LABEL]: '0' },
  });
  host.use(step, 500);
  await shoald.begin(step);
  await host.clock.advance(MINUTE_MS);
  t.deepEqual(host.reports, []);
});

test('the history has the usage, versions and OOM kills, also after a restart', async (t) => {
  const host = new Host();
  const first = await host.start();
  const config = taskContainer({ specVersion: 7 });
  host.set(config, { workingSetBytes: 10 * MIB });
  await first.begin(config);
  for (let beat = 0; beat < 60; beat++) {
    first.recorder.recordHost({ cores: 1, memoryBytes: 500 * MIB });
    await host.clock.advance(5_000);
  }
  await first.exit(config, true);
  await first.stop();
  const { recorder } = await host.start();
  const query = {
    range: 'day',
    endMs: (Math.floor(host.clock.now() / MINUTE_MS) - 1) * MINUTE_MS,
  } as const;
  const { memoryBytes, events } = recorder.history({ ...query, serviceId: 'web' });
  t.is(memoryBytes.at(-1), 10 * MIB);
  t.like(events, [{ oomKillsAtMs: [host.clock.now()], versions: [{ version: 7 }] }]);
  t.is(recorder.history(query).memoryBytes.at(-1), 500 * MIB);
});
