/**
 * Writes to the volume while both guests run out of memory, to find deadlocks between DRBD and its backing store.
 * The guests report on their serial consoles, which keep working when their disks do not.
 */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { GUESTS, type Guest, guests, otherThan, run } from './cluster.ts';
import { type Scenario, STEPS } from './steps.ts';
import { waitFor } from './wait-for.ts';

/** A write that takes longer is a stall. An emulated guest on a busy machine can need two minutes for its backlog. */
const STALL_SECONDS = 300;
const CONTROL_STALL_SECONDS = 10;
const POLL_MS = 30_000;
const PAGE_BYTES = 4_096;
const BUFFERED_WRITE_BYTES = 65_536;

const PROGRAM = '/root/pressure';
const MOUNT_POINT = `"$(awk '/^.dev.drbd/ { print $2; exit }' /proc/mounts)"`;
/** Keeps DRBD connected to a slow peer. A deadlock on the secondary then also blocks the writes on the primary. */
const RELAX_TIMEOUTS = `drbdsetup net-options $(drbdsetup show | awk '/_(this|remote)_host/ { side = $1 }
  $1 == "address" { sub(";", "", $3); address[side] = $2 ":" $3 } END { print address["_this_host"], address["_remote_host"] }') \\
  --ko-count=0 --timeout=600 --ping-int=120 --connect-int=120 --ping-timeout=300`;
/** systemd would stop the unit that serves the guest's commands after the first OOM kill in its cgroup. */
const LEAVE_UNIT =
  'mkdir -p /sys/fs/cgroup/pressure; echo $$ >/sys/fs/cgroup/pressure/cgroup.procs';
const HUNG_TASK = /blocked for more than/g;

/** A line of pressure.c. Memory is in KiB, `reclaimed` and `written` are in pages, and the writers' fields count writes. */
type Report = Readonly<
  Record<'ms' | 'final' | 'longest' | 'psi' | 'available' | 'dirty' | 'writeback', number> &
    Record<'reclaims' | 'reclaimed' | 'written' | 'kills' | 'buffered' | 'synced', number>
>;

/** The console output of a guest since its writers were started. */
class GuestLoad {
  readonly guest: Guest;
  readonly #offset: number;
  #console = '';
  #lastReportMs = performance.now();
  reports: Report[] = [];

  static async start(guest: Guest, volume: string, stallSeconds: number): Promise<GuestLoad> {
    const offset = (await guests('console', guest)).length;
    await guests(
      'exec',
      guest,
      `set -e; ${LEAVE_UNIT}; dmesg --console-level warn; sysctl -q vm.oom_dump_tasks=0 kernel.hung_task_timeout_secs=${stallSeconds}
      ${PROGRAM} write ${volume} </dev/null &>/dev/console & echo $! >/run/writers.pid`,
    );
    return new GuestLoad(guest, offset);
  }

  private constructor(guest: Guest, offset: number) {
    this.guest = guest;
    this.#offset = offset;
  }

  async refresh(): Promise<void> {
    this.#console = (await guests('console', this.guest)).slice(this.#offset);
    const lines = [...this.#console.matchAll(/pressure: (ms=[\w= ]+);/g)];
    if (lines.length > this.reports.length) this.#lastReportMs = performance.now();
    this.reports = lines.map(([, line = '']) => {
      const fields = line.split(' ').map((field) => field.split('='));
      return Object.fromEntries(fields.map(([name, value]) => [name, Number(value)])) as Report;
    });
  }

  count(message: RegExp): number {
    return this.#console.match(message)?.length ?? 0;
  }

  /** Returns the symptoms of a stall that the guest has shown. */
  stalls(limitSeconds: number): string[] {
    const symptoms = {
      'a blocked write': (this.reports.at(-1)?.longest ?? 0) > limitSeconds * 1_000,
      'a hung task': this.count(HUNG_TASK) > 0,
      'no report': performance.now() - this.#lastReportMs > STALL_SECONDS * 1_000,
    };
    return Object.entries(symptoms).flatMap(([name, isPresent]) => (isPresent ? [name] : []));
  }

  /** Stops the writers, and returns their report after the last flush. */
  async stop(): Promise<Report> {
    await guests('exec', this.guest, 'kill "$(cat /run/writers.pid)"');
    return waitFor(`the writers on ${this.guest} to flush`, async () => {
      await this.refresh();
      return this.reports.find(({ final }) => final === 1);
    });
  }

  summary(): string {
    const values = (name: keyof Report) => this.reports.map((report) => report[name]);
    const growth = (name: keyof Report) => (values(name).at(-1) ?? 0) - (values(name)[0] ?? 0);
    const mib = (kib: number) => `${Math.round(kib / 1_024)} MiB`;
    const pending = this.reports.map(({ dirty, writeback }) => dirty + writeback);
    return [
      `${this.guest}: longest write ${(Math.max(...values('longest')) / 1_000).toFixed(1)} s`,
      `available memory median ${mib(median(values('available')))} and minimum ${mib(Math.min(...values('available')))}`,
      `dirty or under writeback median ${mib(median(pending))} and maximum ${mib(Math.max(...pending))}`,
      `memory PSI (some) mean ${Math.round(mean(values('psi')))}% and maximum ${Math.max(...values('psi'))}%`,
      `${growth('reclaims')} direct reclaims`,
      `${gib(growth('reclaimed') * PAGE_BYTES)} of page cache reclaimed`,
      `${gib(growth('written') * PAGE_BYTES)} written back`,
      `${growth('kills')} OOM kills`,
      `${this.count(/page allocation failure/g)} allocation failures`,
      `${this.count(HUNG_TASK)} hung tasks`,
      `${this.count(/drbd.*(did not arrive in time|time expired)/g)} DRBD timeouts`,
    ].join(', ');
  }
}

const gib = (bytes: number) => `${(bytes / 2 ** 30).toFixed(1)} GiB`;
const mean = (values: number[]) => values.reduce((sum, value) => sum + value, 0) / values.length;
const median = (values: number[]) => values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0;

async function installProgram(): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-pressure-'));
  try {
    const binary = join(directory, 'pressure');
    const source = join(import.meta.dirname, 'pressure/pressure.c');
    await run('cc', ['-O2', '-Wall', '-static', '-pthread', '-o', binary, source]);
    for (const guest of GUESTS) {
      await guests('put', guest, binary, PROGRAM);
      await guests('exec', guest, `chmod +x ${PROGRAM}`);
    }
  } finally {
    await rm(directory, { recursive: true });
  }
}

/** Checks that the copies are on loop devices with direct I/O, and that their files are on the system disk. */
async function checkLayout(): Promise<void> {
  const script = `losetup --noheadings --output DIO,BACK-FILE | grep shoal- |
    while read -r direct file; do echo "$direct $(stat -c %m "$file")"; done`;
  for (const guest of GUESTS) assert.equal(await guests('exec', guest, script), '1 /\n1 /');
}

/** Polls the guests for `minutes`, and fails on the first stall. Returns this machine's mean load. */
async function watch(loads: readonly GuestLoad[], minutes: number): Promise<number> {
  const machineLoads: number[] = [];
  for (const endMs = performance.now() + minutes * 60_000; performance.now() < endMs; ) {
    await sleep(POLL_MS);
    machineLoads.push(loadavg()[0] ?? 0);
    for (const load of loads) {
      await load.refresh();
      const stalls = load.stalls(STALL_SECONDS);
      assert.equal(stalls.length, 0, `stall with ${stalls.join(' and ')} on ${load.summary()}`);
      if (machineLoads.length % 10 === 0) console.log(`      ${load.summary()}`);
    }
  }
  return mean(machineLoads);
}

export async function memoryPressure(scenario: Scenario, minutes: number): Promise<string> {
  const { cluster, load, primary } = scenario;
  await checkLayout();
  await installProgram();
  // Slow heartbeats must not move the task. Only DRBD and the disk are under test.
  await cluster.docker('swarm', 'update', '--dispatcher-heartbeat', '60s');
  for (const guest of GUESTS) await guests('exec', guest, RELAX_TIMEOUTS);
  const startMs = performance.now();
  const onPrimary = await GuestLoad.start(primary, MOUNT_POINT, STALL_SECONDS);
  const onSecondary = await GuestLoad.start(otherThan(primary), '', STALL_SECONDS);
  const squeeze = `${LEAVE_UNIT}; ${PROGRAM} squeeze </dev/null &>/dev/console & echo $! >/run/squeeze.pid`;
  for (const guest of GUESTS) await guests('exec', guest, squeeze);

  const watching = watch([onPrimary, onSecondary], minutes);
  await load.throttledDuring(watching);
  const commitPause = load.longestPause(startMs);
  for (const guest of GUESTS) await guests('exec', guest, 'kill "$(cat /run/squeeze.pid)"');
  const { buffered, synced } = await onPrimary.stop();
  await onSecondary.stop();
  for (const each of [onPrimary, onSecondary]) {
    console.log(`      ${each.summary()}`);
    assert.ok(each.count(/Killed process \d+ \(pressure\)/g) > 0, 'the memory never ran out');
  }

  // The OOM killer can also choose PostgreSQL, whose task is then replaced.
  await load.resumed();
  const verify = `${PROGRAM} verify ${MOUNT_POINT} ${buffered} ${synced}`;
  await guests('exec', primary, verify);
  await cluster.healthy();
  await STEPS.drain(scenario);
  await guests('exec', otherThan(primary), verify);
  return [
    `no stall in ${minutes} minutes at a mean load of ${(await watching).toFixed(1)}`,
    `${gib(buffered * BUFFERED_WRITE_BYTES)} of buffered writes and ${synced} writes with fdatasync verified on both copies`,
    `longest pause between commits ${commitPause.toFixed(1)} s`,
  ].join('; ');
}

/** Freezes the volume's file system under the same writers, to show that both detectors report a stall. */
export async function stallControl({ primary }: Scenario): Promise<string> {
  await installProgram();
  const load = await GuestLoad.start(primary, MOUNT_POINT, CONTROL_STALL_SECONDS);
  await waitFor('the first write', async () => {
    await load.refresh();
    return load.reports.some(({ synced }) => synced > 0);
  });
  await guests('exec', primary, `fsfreeze --freeze ${MOUNT_POINT}`);
  const stalls = await waitFor('both detectors', async () => {
    await load.refresh();
    const found = load.stalls(CONTROL_STALL_SECONDS);
    return found.includes('a blocked write') && found.includes('a hung task') && found;
  }).finally(() => guests('exec', primary, `fsfreeze --unfreeze ${MOUNT_POINT}`));
  await load.stop();
  return `detected ${stalls.join(' and ')}, as expected`;
}
