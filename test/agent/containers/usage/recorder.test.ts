import test from 'ava';
import type { ContainerConfig, RuntimeEvent } from '../../../../agent/containers/runtime/types.ts';
import { type Counters, INITIAL_COUNTERS } from '../../../../agent/containers/usage/counters.ts';
import { DAY_MS, isProfiles } from '../../../../agent/containers/usage/profile.ts';
import { type UsageProfiles, UsageRecorder } from '../../../../agent/containers/usage/recorder.ts';
import { Channel } from '../../../../shared/async/channel.ts';
import { MIB } from '../../../../shared/docker/units.ts';
import { SERVICE_ID_LABEL } from '../../../../shared/labels/names.ts';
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
  running: ContainerConfig[] = [];
  saved = '{}';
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
      file: {
        load: async () => JSON.parse(this.saved) as UsageProfiles,
        save: async (profiles) => {
          this.saved = JSON.stringify(profiles);
          this.saves += 1;
        },
      },
      clock: this.clock,
      log: silentLog,
    });
    const done = recorder.run(new AbortController().signal);
    await settle();
    const emit = async (event: RuntimeEvent) => {
      await events.push(event);
      await settle();
    };
    return {
      days: () => recorder.profiles(['web']).web?.days ?? [],
      current: () => recorder.current(['web']),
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
