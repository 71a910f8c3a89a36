import { resumeMemory } from '../../manager/autoscaler/memory.ts';
import { persistedMemory, shouldPersistMemory } from '../../manager/autoscaler/persisted-memory.ts';
import { shouldRecord } from '../../manager/autoscaler/should-record.ts';
import type { Decision } from '../../manager/autoscaler/types.ts';
import type { ScaleMemory, ScaleRecord } from '../../shared/gen/shoal/v1/autoscale.ts';

/**
 * Simulates how the autoscaler persists one service's scaling state, and the state from which the next leader resumes.
 */
export class WrittenMemory {
  writes = 0;
  #memory: ScaleMemory | undefined;
  #atMs = 0;
  #record: ScaleRecord | undefined;

  decided({ memory, record, replicas }: Decision, nowMs: number): void {
    const tells = shouldRecord(this.#record, record);
    const stored = { memory: this.#memory, atMs: this.#atMs };
    if (!tells && shouldPersistMemory(stored, memory, replicas, nowMs) === undefined) return;
    this.writes += 1;
    this.#memory = persistedMemory(memory, replicas, nowMs);
    this.#atMs = nowMs;
    if (tells) this.#record = record;
  }

  resumed(replicas: number, nowMs: number): ScaleMemory {
    return resumeMemory(this.#memory, replicas, nowMs);
  }
}
