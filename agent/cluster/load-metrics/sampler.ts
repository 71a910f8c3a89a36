import { type Clock, sleep, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { TaskSample, TaskSamples } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { Log } from '../../../shared/log.ts';
import type { TaskTraffic, TrafficMeter } from '../../network/model/types.ts';
import { TaskSeries } from './series.ts';
import type { MeasuredTask, ResourceReader, Resources } from './types.ts';

const PERIOD_MS = 1_000;
/** Number of containers to read before yielding to the event loop. This takes about 4 ms. */
const READ_AT_ONCE = 64;

export type SamplerDeps = Readonly<{
  /** Returns the tasks that should currently be sampled. */
  measured(): readonly MeasuredTask[];
  reader: ResourceReader;
  /** Returns the PID of a container's main process, or undefined if it is not running. */
  pidOf(containerId: string): Promise<number | undefined>;
  meter: Pick<TrafficMeter, 'count' | 'traffic'>;
  send(samples: TaskSamples): void;
  clock: Clock;
  log: Log;
}>;

/** Samples the resource usage of the monitored tasks once per second. It is idle when there are none. */
export class Sampler {
  readonly #deps: SamplerDeps;
  readonly #shutdown = new AbortController();
  readonly #series = new Map<string, TaskSeries>();
  #counted: ReadonlySet<string> = new Set();
  #loop: Promise<void> | undefined;

  constructor(deps: SamplerDeps) {
    this.#deps = deps;
  }

  /** Starts sampling if necessary. Call it when the set of monitored tasks may have changed. */
  refresh(): void {
    if (this.#loop !== undefined || this.#shutdown.signal.aborted) return;
    if (this.#deps.measured().length === 0) return;
    this.#loop = this.#run().finally(() => {
      this.#loop = undefined;
    });
  }

  async close(): Promise<void> {
    this.#shutdown.abort();
    await this.#loop;
  }

  async #run(): Promise<void> {
    const { clock, log, measured } = this.#deps;
    const { signal } = this.#shutdown;
    let dueMs = clock.monotonicMs();
    for (;;) {
      const tasks = measured();
      if (tasks.length === 0 || signal.aborted) break;
      try {
        await this.#sample(tasks);
      } catch (error) {
        log.warn('failed to collect task metrics', { error: messageOf(error) });
      }
      const nowMs = clock.monotonicMs();
      // If a sample was late, do not take a burst of samples to catch up.
      dueMs = Math.max(dueMs + PERIOD_MS, nowMs);
      await sleepOrAbort(clock, dueMs - nowMs, signal);
    }
    this.#series.clear();
    this.#deps.reader.keepOnly(new Set());
    // Remove the kernel rules that count requests, unless the daemon is shutting down.
    if (!signal.aborted) this.#count([]);
  }

  async #sample(tasks: readonly MeasuredTask[]): Promise<void> {
    const { clock, meter, reader, send } = this.#deps;
    this.#count(tasks);
    const traffic = this.#counted.size > 0 ? await meter.traffic() : undefined;
    const samples: TaskSample[] = [];
    let tick = 0;
    for (const task of tasks) {
      const resources = await this.#resources(task);
      const rates = this.#seriesOf(task.taskId).next({
        atMs: clock.monotonicMs(),
        resources,
        traffic: this.#traffic(task, traffic),
      });
      if (rates !== undefined) {
        samples.push({ taskId: task.taskId, serviceId: task.serviceId, ...rates });
      }
      tick += 1;
      if (tick % READ_AT_ONCE === 0) await sleep(clock, 0);
    }
    const ids = new Set(tasks.map(({ taskId }) => taskId));
    for (const taskId of this.#series.keys()) if (!ids.has(taskId)) this.#series.delete(taskId);
    const containers = tasks.flatMap(({ containerId, resources }) =>
      resources && containerId !== undefined ? [containerId] : [],
    );
    reader.keepOnly(new Set(containers));
    if (samples.length > 0) send({ samples, knocks: [] });
  }

  async #resources({ containerId, resources }: MeasuredTask): Promise<Resources | undefined> {
    const { reader, pidOf } = this.#deps;
    if (!resources || containerId === undefined) return undefined;
    if (!reader.hasContainer(containerId)) {
      const pid = await pidOf(containerId);
      if (pid === undefined) return undefined;
      reader.open(containerId, pid);
    }
    return reader.read(containerId);
  }

  #traffic(
    { taskId, requests }: MeasuredTask,
    traffic: ReadonlyMap<string, TaskTraffic> | undefined,
  ): TaskTraffic | undefined {
    return requests ? traffic?.get(taskId) : undefined;
  }

  #seriesOf(taskId: string): TaskSeries {
    const known = this.#series.get(taskId);
    if (known !== undefined) return known;
    const series = new TaskSeries();
    this.#series.set(taskId, series);
    return series;
  }

  #count(tasks: readonly MeasuredTask[]): void {
    const wanted = new Set(tasks.flatMap(({ taskId, requests }) => (requests ? [taskId] : [])));
    const same = [...wanted].every((taskId) => this.#counted.has(taskId));
    if (same && wanted.size === this.#counted.size) return;
    this.#counted = wanted;
    this.#deps.meter.count(wanted);
  }
}
