import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdirSync, readlinkSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import { ContainerReader } from '../../../../../agent/cluster/load-metrics/io/container-reader.ts';
import { type Rates, TaskSeries } from '../../../../../agent/cluster/load-metrics/series.ts';
import type { CgroupMounts } from '../../../../../agent/containers/runtime/cgroups/cgroup.ts';
import { cgroupMounts } from '../../../../../agent/containers/runtime/cgroups/io/cgroup-files.ts';

// The test process would use a whole core, and its cgroup limits it to a fifth of one.

const QUOTA_US = 20_000;
const PERIOD_US = 100_000;
const ID = 'box';
const v1 = cgroupMounts();
/** The cgroup v2 tree reports CPU time for every cgroup, even if the controllers are attached to v1. */
let cgroupCount = 0;
const UNIFIED = '/sys/fs/cgroup/unified';
const env = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin' };

async function withBusyBox(
  trees: readonly string[],
  work: (parent: string, pid: number) => Promise<void>,
): Promise<void> {
  const parent = `shoal-test-${process.pid}-${++cgroupCount}`;
  const folders = trees.flatMap((tree) => [join(tree, parent), join(tree, parent, ID)]);
  let child: ChildProcess | undefined;
  for (const folder of folders) mkdirSync(folder);
  try {
    child = spawn('/usr/bin/unshare', ['--net', 'sh', '-c', 'read go; while :; do :; done'], {
      env,
      stdio: ['pipe', 'ignore', 'inherit'],
    });
    for (const tree of trees) {
      const folder = join(tree, parent, ID);
      writeFileSync(join(folder, 'cgroup.procs'), String(child.pid));
      if (!existsSync(join(folder, 'cpu.cfs_quota_us'))) continue;
      writeFileSync(join(folder, 'cpu.cfs_period_us'), String(PERIOD_US));
      writeFileSync(join(folder, 'cpu.cfs_quota_us'), String(QUOTA_US));
    }
    const { pid = 0 } = child;
    const network = (process: string) => readlinkSync(`/proc/${process}/ns/net`);
    while (network(String(pid)) === network('self')) await sleep(20);
    child.stdin?.write('go\n');
    await work(`/${parent}`, pid);
  } finally {
    const end = new Promise((resolve) => child?.once('exit', resolve));
    child?.kill('SIGKILL');
    await end;
    for (const folder of folders.reverse()) await removed(folder);
  }
}

async function removed(folder: string): Promise<void> {
  for (let tries = 0; existsSync(folder); tries++) {
    try {
      rmdirSync(folder);
    } catch (error) {
      if (tries > 100) throw error;
      await sleep(20); // A killed process takes some time to leave its cgroup.
    }
  }
}

async function rates(mounts: CgroupMounts, parent: string, pid: number): Promise<Rates> {
  const reader = new ContainerReader(mounts, (id) => `${parent}/${id}`);
  const series = new TaskSeries();
  reader.open(ID, pid);
  const next = () => series.next({ atMs: performance.now(), resources: reader.read(ID) });
  try {
    next();
    await sleep(2_000);
    const found = next();
    if (found === undefined) throw new Error('nothing was read');
    return found;
  } finally {
    reader.keepOnly(new Set());
  }
}

const testOnV1 = v1.version === 1 ? test.serial : test.serial.skip;
const testOnHybrid = existsSync(UNIFIED) ? testOnV1 : test.serial.skip;

testOnV1(
  'cgroup v1: the reader measures 0.2 cores of CPU, plus memory, pids and network',
  async (t) => {
    if (v1.version !== 1) throw new Error('this test requires cgroups v1');
    const { cpu = '', cpuacct = '', memory = '', pids = '' } = v1.roots;
    await withBusyBox([...new Set([cpu, cpuacct, memory, pids])], async (parent, pid) => {
      const found = await rates(v1, parent, pid);
      t.log(found);
      t.true((found.cpuCores ?? 0) > 0.02 && (found.cpuCores ?? 1) < 0.35, `${found.cpuCores}`);
      t.is(found.pids, 1);
      t.is(found.networkBytes, 0, 'a network of its own, where nobody speaks');
      t.true((found.memoryBytes ?? -1) >= 0 && (found.memoryBytes ?? 1e9) < 64 << 20);
      t.is(
        (await rates(v1, parent, process.pid)).networkBytes,
        undefined,
        'the host’s own network',
      );
    });
  },
);

testOnHybrid(
  'cgroup v2: the reader measures CPU and omits controllers that the host lacks',
  async (t) => {
    if (v1.version !== 1) throw new Error('this test requires cgroups v1');
    const { cpu = '' } = v1.roots;
    await withBusyBox([cpu, UNIFIED], async (parent, pid) => {
      const found = await rates({ version: 2, root: UNIFIED }, parent, pid);
      t.true((found.cpuCores ?? 0) > 0.02 && (found.cpuCores ?? 1) < 0.35, `${found.cpuCores}`);
      t.is(found.memoryBytes, undefined);
      t.is(found.pids, undefined);
    });
  },
);

test.serial('the reader drops a container that no longer exists', async (t) => {
  const root = v1.version === 1 ? (v1.roots.pids ?? '') : v1.root;
  const parent = `shoal-test-${process.pid}-gone`;
  mkdirSync(join(root, parent));
  mkdirSync(join(root, parent, ID));
  const reader = new ContainerReader(v1, (id) => `/${parent}/${id}`);
  try {
    reader.open(ID, process.pid);
    t.true(reader.hasContainer(ID));
    t.is(reader.read(ID)?.pids, 0);
  } finally {
    await removed(join(root, parent, ID));
    await removed(join(root, parent));
  }
  t.is(reader.read(ID), undefined);
  t.false(reader.hasContainer(ID));
  reader.open(ID, process.pid);
  t.false(reader.hasContainer(ID), 'where no file is, nothing is known');
});
