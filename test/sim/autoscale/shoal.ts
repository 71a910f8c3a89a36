import { decide } from '../../../manager/autoscaler/decide.ts';
import { Learner } from '../../../manager/autoscaler/forecast/learner.ts';
import { EMPTY_MEMORY } from '../../../manager/autoscaler/memory.ts';
import type { TaskView, Windowed } from '../../../manager/autoscaler/types.ts';
import { nsToMs } from '../../../shared/docker/units.ts';
import type {
  AutoscaleSpec,
  LoadModel,
  ScaleMemory,
} from '../../../shared/gen/shoal/v1/autoscale.ts';
import {
  DECISION_INTERVAL_MS,
  METRIC_WINDOW_MS,
  withAutoscaleDefaults,
} from '../../../shared/model/autoscale/autoscale.ts';
import { WrittenMemory } from '../../support/written-memory.ts';
import type { Controller } from './controller.ts';
import type { PlantTask } from './plant.ts';

const REQUEST = { cores: 1, memoryBytes: undefined };

/** Calls the production `decide` and `Learner` as the leader does, once per second with one-second samples. */
export class ShoalController implements Controller {
  readonly intervalMs = DECISION_INTERVAL_MS;
  /** Samples take half a second to reach the leader. */
  readonly phaseMs = 500;
  readonly #spec: AutoscaleSpec;
  readonly #fastMs: number;
  #memory: ScaleMemory = EMPTY_MEMORY;
  readonly #written = new WrittenMemory();
  #ledSinceMs = 0;
  #setReplicas: number | undefined;
  #learner: Learner;
  #storedModel: LoadModel | undefined;
  #decidedAtMs = 0;

  constructor(spec: AutoscaleSpec) {
    this.#spec = spec;
    this.#learner = new Learner(spec, REQUEST, undefined);
    this.#fastMs = nsToMs(withAutoscaleDefaults(spec).fast.windowNs);
  }

  decide(nowMs: number, replicas: number, tasks: readonly PlantTask[]): number {
    const loads = tasks.map(
      (task): Windowed => ({
        stable: this.#mean(task, nowMs - METRIC_WINDOW_MS),
        fast: this.#mean(task, nowMs - this.#fastMs),
      }),
    );
    const views = tasks.map((task): TaskView => {
      const ready = task.readyMs <= nowMs;
      return { phase: ready ? 'ready' : 'starting', readySinceMs: ready ? task.readyMs : 0 };
    });
    this.#observeStarts(tasks, nowMs);
    const input = {
      replicas,
      setReplicas: this.#setReplicas,
      tasks: views,
      metrics: [{ kind: 'tasks', loads } as const],
      request: REQUEST,
      updating: false,
      knocks: 0,
      outlook: this.#learner.outlook(nowMs),
    };
    const decision = decide(this.#spec, this.#memory, input, nowMs);
    this.#memory = decision.memory;
    this.#written.decided(decision, nowMs);
    this.#learner.observe(decision);
    if (this.#learner.shouldSave) this.#storedModel = this.#learner.save();
    if (decision.replicas !== replicas) this.#setReplicas = decision.replicas;
    return decision.replicas;
  }

  restart(nowMs: number, replicas: number): void {
    this.#ledSinceMs = nowMs;
    this.#memory = this.#written.resumed(replicas, nowMs);
    this.#learner = new Learner(this.#spec, REQUEST, this.#storedModel);
  }

  /** A leader knows a task's start time once the task is ready, if the same leader saw the task being created. */
  #observeStarts(tasks: readonly PlantTask[], nowMs: number): void {
    for (const { startedMs, readyMs } of tasks) {
      const isNewlyReady = readyMs > this.#decidedAtMs && readyMs <= nowMs;
      if (isNewlyReady && startedMs >= this.#ledSinceMs)
        this.#learner.taskStarted(readyMs - startedMs);
    }
    this.#decidedAtMs = nowMs;
  }

  #mean(task: PlantTask, sinceMs: number): number | undefined {
    let sum = 0;
    let count = 0;
    for (let i = task.samples.length - 1; i >= 0; i--) {
      const sample = task.samples[i];
      // A new leader has only the samples that arrived after its election.
      if (sample === undefined || sample.atMs <= Math.max(sinceMs, this.#ledSinceMs)) break;
      sum += sample.cpu;
      count++;
    }
    return count === 0 ? undefined : sum / count;
  }
}
