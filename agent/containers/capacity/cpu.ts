// Measures how much of the node's CPU time its containers use, and decides when the CPUs are saturated.
import { NS_PER_MS } from '../../../shared/docker/units.ts';
import { cpuTicksOf } from '../../host/cpu-ticks.ts';
import { parseKeyed, parseSingle } from '../runtime/cgroups/cgroup.ts';
import type { KernelFiles } from './reading.ts';

/** Saturation starts and ends at these shares of the CPU time. */
const BUSY = { start: 0.9, end: 0.75 };
/** A host whose containers use less than this share is busy with other work, which a further node would not take over. */
const CONTAINERS = { start: 0.5, end: 0.4 };
/** Number of consecutive readings after which saturation starts or ends. */
const READINGS = 3;

type Counters = Readonly<{ atMs: number; containersNs: number; all: number; idle: number }>;

export class CpuMeter {
  /** The share of the node's CPUs that its containers have used between the last two readings. */
  containersShare: number | undefined;
  isSaturated = false;
  #last: Counters | undefined;
  #contraryReadings = 0;

  /** `parent` is the cgroup of all containers, and `cores` is the node's size, which can be below that of the host. */
  read(files: KernelFiles, parent: string, cores: number, monotonicMs: number): void {
    const last = this.#last;
    const now = {
      atMs: monotonicMs,
      containersNs: usedNs(files, parent),
      ...cpuTicksOf(files.proc('stat')),
    };
    if (last !== undefined && now.atMs <= last.atMs) return;
    this.#last = now;
    if (last === undefined) return;
    const usedMs = Math.max(0, now.containersNs - last.containersNs) / NS_PER_MS;
    const share = Math.min(1, usedMs / (now.atMs - last.atMs) / cores);
    const hostShare = now.all > last.all ? 1 - (now.idle - last.idle) / (now.all - last.all) : 0;
    const edge = this.isSaturated ? 'end' : 'start';
    const isSaturated = Math.max(share, hostShare) >= BUSY[edge] && share >= CONTAINERS[edge];
    this.containersShare = share;
    this.#contraryReadings = isSaturated === this.isSaturated ? 0 : this.#contraryReadings + 1;
    if (this.#contraryReadings < READINGS) return;
    this.isSaturated = isSaturated;
    this.#contraryReadings = 0;
  }
}

function usedNs(files: KernelFiles, path: string): number {
  if (files.cgroupVersion === 1) return parseSingle(files.cgroup('cpuacct', path, 'cpuacct.usage'));
  return 1_000 * (parseKeyed(files.cgroup('cpu', path, 'cpu.stat')).get('usage_usec') ?? 0);
}
