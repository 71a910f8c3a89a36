import test from 'ava';
import { CapacityMonitor } from '../../../../agent/containers/capacity/monitor.ts';
import type {
  Container,
  OomKill,
  RuntimeEvent,
} from '../../../../agent/containers/runtime/types.ts';
import { Channel } from '../../../../shared/async/channel.ts';
import { MIB } from '../../../../shared/docker/units.ts';
import type { NodeMemory } from '../../../../shared/gen/shoal/v1/objects.ts';
import { SERVICE_ID_LABEL, SERVICE_NAME_LABEL } from '../../../../shared/labels/names.ts';
import { containerConfig, standaloneRecord } from '../../../support/container-config.ts';
import { FakeKernel } from '../../../support/kernel-files.ts';
import { ManualClock, settle } from '../../../support/manual-clock.ts';

const PARENT = '/shoal.slice/containers';
const POLL_MS = 5_000;
const MINUTE_MS = 60_000;

const usersOf = (list: Pick<NodeMemory, 'largestUsers'> | undefined) =>
  list?.largestUsers.map(({ name, bytes }) => `${name} ${bytes / MIB}`);

class Host {
  readonly clock = new ManualClock();
  readonly kernel: FakeKernel;
  readonly monitor: CapacityMonitor;
  readonly containers = new Map<string, Container>();
  readonly events = new Channel<RuntimeEvent>(100);
  changes = 0;
  searches = 0;

  constructor(cgroupVersion: 1 | 2 = 2) {
    this.kernel = new FakeKernel(cgroupVersion);
    this.monitor = new CapacityMonitor({
      files: this.kernel,
      cgroupParent: () => PARENT,
      hostNanoCpus: 4e9,
      runtime: {
        list: async () => [...this.containers.values()],
        cgroupOf: (id) => `/${id}`,
        events: () => this.events,
        findOomKills: () => this.searches++,
      },
      clock: this.clock,
    });
  }

  get setAside(): number {
    return (this.monitor.report.memory?.setAsideBytes ?? Number.NaN) / MIB;
  }

  run(name: string, mebibytes: number, isStandalone = false): void {
    const standalone = isStandalone && { standalone: standaloneRecord() };
    const config = containerConfig('', { id: name, name, ...standalone });
    const times = { startedAtMs: 1, finishedAtMs: 0 };
    const state = { pid: 1, exitCode: 0, oomKilled: false, error: '', ...times };
    this.containers.set(name, { config, state: { ...state, status: 'running' } });
    this.kernel.use(`/${name}`, mebibytes);
  }

  /** Emits a kill in a task that no longer runs. */
  kill(name: string, kill: OomKill): void {
    const labels = { [SERVICE_ID_LABEL]: `${name}-id`, [SERVICE_NAME_LABEL]: name };
    const resources = { nanoCpus: 0, memoryBytes: 64 * MIB, memoryReservationBytes: 0, pids: 0 };
    const config = containerConfig('', { id: name, labels, resources });
    this.events.push({ kind: 'oom', id: name, config, kill });
  }

  async start(): Promise<void> {
    await this.monitor.refresh();
    void this.monitor.follow(() => this.changes++, new AbortController().signal);
  }

  async pass(durationMs: number): Promise<void> {
    for (let ms = 0; ms < durationMs; ms += POLL_MS) {
      await this.clock.advance(POLL_MS);
      await settle();
    }
  }
}

for (const version of [1, 2] as const) {
  test(`a node reports the lowest limits above its containers, on cgroup v${version}`, async (t) => {
    const { kernel, monitor } = new Host(version);
    kernel.limit('/shoal.slice', 1000);
    kernel.limit(PARENT, 2000);
    kernel.texts.set('/shoal.slice/cpu.max', 'max 100000\n');
    kernel.texts.set(`${PARENT}/cpu.max`, '25000 50000\n');
    kernel.texts.set('/shoal.slice/cpu.cfs_quota_us', '-1\n');
    kernel.texts.set('/shoal.slice/cpu.cfs_period_us', '100000\n');
    kernel.texts.set(`${PARENT}/cpu.cfs_quota_us`, '25000\n');
    kernel.texts.set(`${PARENT}/cpu.cfs_period_us`, '50000\n');
    await monitor.refresh();
    t.deepEqual(monitor.report.limits, { memoryBytes: 1000 * MIB, nanoCpus: 0.5e9 });
  });

  test(`CPUs are saturated while containers keep them busy, on cgroup v${version}`, async (t) => {
    const { kernel, monitor, clock } = new Host(version);
    let usedUs = 0;
    const after = async (polls: number, cores: number, hostShare: number) => {
      for (let poll = 0; poll < polls; poll++) {
        usedUs += cores * POLL_MS * 1000;
        kernel.texts.set(`${PARENT}/cpu.stat`, `usage_usec ${usedUs}\n`);
        kernel.texts.set(`${PARENT}/cpuacct.usage`, `${usedUs * 1000}\n`);
        kernel.ticks.busy += 100 * hostShare;
        kernel.ticks.idle += 100 * (1 - hostShare);
        await clock.advance(POLL_MS);
        await monitor.refresh();
      }
      return monitor.report.isCpuSaturated ?? false;
    };
    t.false(await after(5, 1, 1), 'other processes use most of the host');
    t.deepEqual([await after(2, 3, 1), await after(1, 3, 1)], [false, true]);
    t.is(monitor.containersCpu, 0.75);
    t.deepEqual([await after(5, 3, 0.8), await after(3, 2, 0.6)], [true, false]);
    kernel.texts.set(`${PARENT}/cpu.max`, '50000 100000\n');
    kernel.texts.set(`${PARENT}/cpu.cfs_quota_us`, '50000\n');
    kernel.texts.set(`${PARENT}/cpu.cfs_period_us`, '100000\n');
    t.true(await after(15, 0.5, 0.2), 'the containers use their whole quota');
  });

  test(`a limit above the host's size is no limit, on cgroup v${version}`, async (t) => {
    const { kernel, monitor } = new Host(version);
    kernel.limit('/shoal.slice', 8000);
    kernel.limit(PARENT, undefined);
    await monitor.refresh();
    t.is(monitor.report.limits, undefined);
  });
}

test('memory outside a limit is set aside only if the host cannot spare the whole limit', async (t) => {
  const host = new Host();
  host.kernel.limit(PARENT, 1000);
  host.kernel.available = 2000;
  await host.start();
  t.is(host.setAside, 50);
  host.kernel.available = 700;
  await host.pass(3 * MINUTE_MS);
  t.is(host.setAside, 300);
});

test('the memory of standalone containers is set aside, and that of tasks is not', async (t) => {
  const host = new Host();
  await host.start();
  t.is(host.setAside, 400);
  host.run('web', 2000);
  host.kernel.available -= 2000;
  await host.pass(5 * MINUTE_MS);
  t.is(host.changes, 0);
  host.run('own', 850, true);
  host.kernel.available -= 850;
  await host.pass(3 * MINUTE_MS);
  t.is(host.setAside, 1000);
  host.kernel.available += 850;
  await host.pass(10 * MINUTE_MS);
  t.is(host.setAside, 1000);
  await host.pass(5 * MINUTE_MS);
  t.deepEqual([host.setAside, host.changes], [400, 2]);
});

test('noise and short peaks do not change the report', async (t) => {
  const host = new Host();
  host.kernel.available = 3410;
  await host.start();
  for (let minute = 0; minute < 60; minute++) {
    host.kernel.available = minute % 10 < 2 ? 1500 : 3400 + 80 * Math.sin(minute);
    await host.pass(MINUTE_MS);
  }
  t.is(host.changes, 0);
});

test('memory is low while the fullest pool is nearly full, and recovers with hysteresis', async (t) => {
  const host = new Host();
  const isLowAfter = async (used: number, durationMs: number) => {
    host.kernel.use(PARENT, used);
    await host.pass(durationMs);
    return host.monitor.report.memory?.isLow;
  };
  host.kernel.limit(PARENT, 1000);
  await host.start();
  t.false(await isLowAfter(950, POLL_MS));
  t.true(await isLowAfter(950, POLL_MS));
  t.true(await isLowAfter(880, MINUTE_MS));
  t.true(await isLowAfter(500, 2 * POLL_MS));
  t.false(await isLowAfter(500, MINUTE_MS));
});

test('low memory names the largest users, also those outside of containers', async (t) => {
  const host = new Host();
  host.run('db', 1000);
  host.run('own', 200, true);
  host.run('tiny', 10);
  host.kernel.available = 100;
  await host.start();
  await host.pass(10 * MINUTE_MS);
  t.deepEqual(usersOf(host.monitor.report.memory), [' 2690', 'db 1000', 'container own 200']);
  t.is(host.changes, 1);
});

test('a kill is reported with the memory that its victim had, for an hour after the task is gone', async (t) => {
  const host = new Host();
  host.kernel.limit(PARENT, 700);
  host.kernel.use(PARENT, 400);
  host.run('db', 400);
  await host.start();
  host.kill('web', { count: 1, cause: 'node', peakBytes: 300 * MIB });
  await host.pass(POLL_MS);
  const [kills] = host.monitor.report.memory?.kills ?? [];
  t.like(kills, { serviceId: 'web-id', name: 'web', limitBytes: 0, count: 1 });
  t.is(kills?.nodeBytes, host.monitor.reading?.totalBytes);
  t.deepEqual(usersOf(kills), ['db 400', 'web 300']);
  await host.pass(61 * MINUTE_MS);
  t.deepEqual([host.monitor.report.memory?.kills, host.changes], [[], 2]);
});

// The victim frees its memory while the agent reads first the containers and then the pools.
for (const [victim, pool] of [
  [300, 700],
  [300, 400],
  [200, 450],
  [0, 400],
] as const)
  test(`memory outside a full limit is no cause of a kill, with ${victim} MiB read for the victim and ${pool} MiB for the limit`, async (t) => {
    const host = new Host();
    host.kernel.available = 2000;
    host.kernel.limit(PARENT, 700);
    host.kernel.use(PARENT, pool);
    host.run('db', 400);
    host.run('web', victim);
    await host.start();
    host.kill('web', { count: 1, cause: 'node', peakBytes: 300 * MIB });
    await host.pass(POLL_MS);
    t.deepEqual(usersOf(host.monitor.report.memory?.kills[0]), ['db 400', 'web 300']);
  });

test('memory outside a limit is a cause of a kill if the host is fuller than the limit', async (t) => {
  const host = new Host();
  host.kernel.available = 300;
  host.kernel.limit(PARENT, 800);
  host.kernel.use(PARENT, 400);
  host.run('db', 400);
  await host.start();
  host.kill('web', { count: 1, cause: 'node', peakBytes: 300 * MIB });
  await host.pass(POLL_MS);
  t.deepEqual(usersOf(host.monitor.report.memory?.kills[0]), [' 3300', 'db 400', 'web 300']);
});

test('repeated kills change the report at most twice a minute', async (t) => {
  const host = new Host();
  await host.start();
  for (let poll = 0; poll < 24; poll++) {
    host.kill('web', { count: 1, cause: 'limit', peakBytes: 0 });
    await host.pass(POLL_MS);
  }
  t.is(host.changes, 4);
  await host.pass(MINUTE_MS);
  t.like(host.monitor.report.memory?.kills, [{ limitBytes: 64 * MIB, count: 24 }]);
});

test("the containers are searched for kills only when the kernel's count changes", async (t) => {
  const host = new Host();
  await host.start();
  await host.pass(MINUTE_MS);
  t.is(host.searches, 1);
  host.kernel.oomKills++;
  await host.pass(MINUTE_MS);
  t.is(host.searches, 2);
});
