import { SampleRing, type Windows } from '../../../../manager/autoscaler/signals.ts';
import type { Activity, Windowed } from '../../../../manager/autoscaler/types.ts';
import type { Signal } from '../../../../manager/model/services/scaling.ts';
import type { Replica } from './replica.ts';

/** The resources that a task uses apart from its requests. */
export type Footprint = Readonly<{
  /** For this long after it becomes ready, a task uses all of its CPU. */
  startupMs?: number;
  /** The memory of an idle task, which it reaches after `settleMs`. */
  memoryBytes?: number;
  settleMs?: number;
}>;

const BYTES_PER_REQUEST = 2_000;
/** The memory of each request that a task has received and not answered. */
export const REQUEST_MEMORY_BYTES = 2 ** 20;

/** Samples the simulated replicas as their agents would. */
export class TaskMeter {
  readonly #replicas: readonly Replica[];
  readonly #footprint: Footprint;
  readonly #rings = new WeakMap<Replica, SampleRing>();

  constructor(replicas: readonly Replica[], footprint: Footprint) {
    this.#replicas = replicas;
    this.#footprint = footprint;
  }

  sample(nowMs: number, cores: number): void {
    const { startupMs = 0, memoryBytes = 0, settleMs = 1 } = this.#footprint;
    for (const replica of this.#replicas) {
      const ageMs = nowMs - replica.readyAtMs;
      if (ageMs <= 0) continue;
      const ring = this.#rings.get(replica) ?? new SampleRing();
      this.#rings.set(replica, ring);
      const idleBytes = memoryBytes * Math.min(1, 0.3 + ageMs / settleMs);
      const sample = {
        taskId: '',
        serviceId: '',
        windowMs: 1000,
        cpuCores: ageMs <= startupMs ? cores : replica.busy,
        memoryBytes: idleBytes + replica.inProgress * REQUEST_MEMORY_BYTES,
        networkBytes: replica.arrived * BYTES_PER_REQUEST,
      };
      ring.add(sample, nowMs);
    }
  }

  loads(signal: Signal, windows: Windows, nowMs: number): Windowed[] {
    return this.#replicas.map(
      (replica) =>
        this.#rings.get(replica)?.windowed(signal, nowMs, windows, replica.readyAtMs) ?? {
          stable: undefined,
          fast: undefined,
        },
    );
  }

  activity(windows: Windows, nowMs: number): Activity {
    const known = this.loads('network', windows, nowMs).flatMap(({ stable }) => stable ?? []);
    const sum = known.reduce((total, bytes) => total + bytes, 0);
    return { networkBytes: known.length === 0 ? undefined : sum / known.length };
  }
}
