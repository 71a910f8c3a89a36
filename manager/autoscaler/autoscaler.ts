import { NotLeaderError } from '../../shared/errors.ts';
import type { ScaleRecord } from '../../shared/gen/shoal/v1/autoscale.ts';
import type {
  GetAutoscalingRequest,
  GetAutoscalingResponse,
  ScaleReplay,
  ServiceAutoscaling,
  SourceReadings,
} from '../../shared/gen/shoal/v1/control.ts';
import type { Autoscaling, Service, Task } from '../../shared/gen/shoal/v1/objects.ts';
import type { SampleBatch } from '../../shared/gen/shoal/v1/peer.ts';
import { metricName } from '../../shared/model/autoscale/autoscale.ts';
import { replicasOf } from '../../shared/model/service/replicas.ts';
import type { TrafficReader } from '../integrations/traffic/types.ts';
import { find } from '../model/find.ts';
import { type LeaderDeps, runLeaderLoop } from '../model/loop/loop.ts';
import type { TaskActivity } from '../scheduling/orchestrator/context.ts';
import type { Account } from '../scheduling/scheduler/account.ts';
import { AutoscaleLoop } from './loop.ts';
import { type Replayed, replay } from './replay.ts';
import { SizeLoop } from './sizes/loop.ts';
import type { ExternalReader } from './sources.ts';
import type { Decide } from './types.ts';
import type { WatchedService } from './watched-service.ts';

export type AutoscalerDeps = LeaderDeps &
  Readonly<{
    decide: Decide;
    traffic: TrafficReader;
    /** Without it, every task is assumed to have room. */
    account?: Account;
    /** Opens a reader for external metrics. It is closed when leadership ends. */
    openOutside: () => ExternalReader;
  }>;

/** The service autoscaler, which runs on the leader. Its load samples are discarded when leadership ends. */
export class Autoscaler {
  readonly #deps: AutoscalerDeps;
  #loop: AutoscaleLoop | undefined;
  #sizes: SizeLoop | undefined;
  #outside: ExternalReader | undefined;

  constructor(deps: AutoscalerDeps) {
    this.#deps = deps;
  }

  /** Runs the autoscaling loop, and learns the sizes of tasks, until this manager loses leadership. */
  async run(signal: AbortSignal): Promise<void> {
    const outside = this.#deps.openOutside();
    const loop = new AutoscaleLoop({ ...this.#deps, outside });
    const sizes = new SizeLoop(this.#deps);
    this.#loop = loop;
    this.#sizes = sizes;
    this.#outside = outside;
    try {
      await Promise.all([loop, sizes].map((body) => runLeaderLoop(this.#deps, body, signal)));
    } finally {
      this.#loop = undefined;
      this.#sizes = undefined;
      this.#outside = undefined;
      await outside.close();
    }
  }

  /** Accepts samples from agents. Throws NotLeaderError if the loop is not running on this manager. */
  report(batch: SampleBatch): void {
    this.#leading().report(batch);
    this.#sizes?.report(batch);
  }

  /**
   * Returns the autoscaling status of services. A service without autoscaling is included only if the request names it.
   * Its status then has the earlier decision records but no autoscaling spec. Throws ShoalError `not-found` or
   * `invalid-argument`, or NotLeaderError if the loop is not running on this manager.
   */
  describe(request: GetAutoscalingRequest): GetAutoscalingResponse {
    const loop = this.#leading();
    const { store, clock } = this.#deps;
    const services =
      request.services.length > 0
        ? request.services.map((reference) => find(store, 'service', reference))
        : [...loop.ids()].flatMap((id) => store.get('service', id) ?? []).sort(byName);
    const detail: Detail = { ...request, isOverview: request.services.length === 0 };
    return {
      services: services.map((service) => {
        const watched = loop.service(service.id);
        const stored =
          watched === undefined ? store.get('autoscaling', service.id) : watched.stored;
        const learned = watched?.learner?.status(clock.now());
        const samples =
          request.history && !detail.isOverview
            ? watched?.loadHistory.samples(clock.now(), clock.monotonicMs())
            : undefined;
        return {
          ...describe(service, watched),
          ...history(stored, detail),
          ...(learned && { forecast: learned }),
          ...(samples && { history: samples }),
        };
      }),
    };
  }

  /** Reads each external source of a service now. Throws NotLeaderError if the loop is not running on this manager. */
  async readSources(serviceId: string): Promise<SourceReadings> {
    const loop = this.#leading();
    // A deployment calls this right after it has changed a source, which can be before the loop's next step.
    loop.followSources();
    const wanted = [...(loop.service(serviceId)?.outside() ?? [])];
    const readings = wanted.map(async ({ key, metric }) => {
      const reading = await this.#outside?.refresh(key);
      const name = metricName(metric);
      return reading?.kind === 'value'
        ? { name, value: reading.value.fast ?? 0, error: '' }
        : { name, error: reading?.error ?? 'the leader has not read the source yet' };
    });
    return { readings: await Promise.all(readings) };
  }

  /** Returns the activity of a ready task of an autoscaled service, or undefined if it has no recent samples. */
  activityOf({ id, serviceId }: Task): TaskActivity | undefined {
    return this.#loop?.service(serviceId)?.tasks.activityOf(id, this.#deps.clock.monotonicMs());
  }

  /** Reports whether this manager can answer `describe`. */
  get isLeading(): boolean {
    return this.#loop !== undefined;
  }

  #leading(): AutoscaleLoop {
    if (this.#loop === undefined) throw new NotLeaderError(undefined);
    return this.#loop;
  }
}

type Detail = Pick<GetAutoscalingRequest, 'records' | 'replay'> &
  Readonly<{
    /** True when listing all services. The decision records are then trimmed to fit the maximum message size. */
    isOverview: boolean;
  }>;

/** Number of records per service when listing all services. */
const OVERVIEW_RECORDS = 5;

function describe(
  service: Service,
  watched: WatchedService | undefined,
): Omit<ServiceAutoscaling, 'records' | 'replayed'> {
  const common = {
    serviceId: service.id,
    serviceName: service.spec?.name ?? '',
    replicas: replicasOf(service.spec) ?? 0,
  };
  if (watched === undefined) {
    return { ...common, spec: undefined, readyTasks: 0, setByHand: false };
  }
  const { spec, replicas, setReplicas, tasks, last, memory } = watched;
  const measured = memory.capacity?.metrics.find(({ measuredRate }) => measuredRate !== undefined);
  const { measuredRate: taskRate, peakRate = 0, peakAtMs = 0 } = measured ?? {};
  return {
    ...common,
    spec,
    readyTasks: tasks.ready,
    ...(last === undefined ? {} : { last }),
    ...(taskRate !== undefined && { capacity: { taskRate, peakRate, peakAtMs } }),
    setByHand: setReplicas !== undefined && setReplicas !== replicas,
  };
}

function history(
  stored: Autoscaling | undefined,
  { records, replay: withReplay, isOverview }: Detail,
): Pick<ServiceAutoscaling, 'records' | 'replayed'> {
  const kept = records ? (stored?.records ?? []) : [];
  const reported = isOverview ? kept.slice(-OVERVIEW_RECORDS).map(withoutInputs) : kept;
  return {
    records: reported,
    replayed: withReplay ? replay(undefined, reported).map(asReplay) : [],
  };
}

function withoutInputs(record: ScaleRecord): ScaleRecord {
  return { ...record, inputJson: '' };
}

function asReplay({ again, differs }: Replayed): ScaleReplay {
  return again === undefined ? { differs: [] } : { again, differs: [...differs] };
}

function byName(a: Service, b: Service): number {
  return (a.spec?.name ?? '') < (b.spec?.name ?? '') ? -1 : 1;
}
