import { decide } from '../../../../manager/autoscaler/decide.ts';
import { Learner } from '../../../../manager/autoscaler/forecast/learner.ts';
import { EMPTY_MEMORY } from '../../../../manager/autoscaler/memory.ts';
import { withInputs } from '../../../../manager/autoscaler/recorded-inputs.ts';
import { truncateRecord } from '../../../../manager/autoscaler/records.ts';
import { routedInput } from '../../../../manager/autoscaler/routed/input.ts';
import type { DecisionInput, TaskView } from '../../../../manager/autoscaler/types.ts';
import { TrafficTable } from '../../../../manager/integrations/traffic/table.ts';
import type { TrafficReader } from '../../../../manager/integrations/traffic/types.ts';
import { signalOf } from '../../../../manager/model/services/scaling.ts';
import type { LoadModel, ScaleRecord } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import type { RouteSample } from '../../../../shared/gen/shoal/v1/ingress.ts';
import {
  FAST_WINDOW_MS,
  METRIC_WINDOW_MS,
  missRuleOf,
} from '../../../../shared/model/autoscale/autoscale.ts';
import { parseSettings, type Settings } from '../../../../shared/model/autoscale/settings.ts';
import { WrittenMemory } from '../../../support/written-memory.ts';
import { SeededRandom } from '../../random.ts';
import type { Conditions } from './conditions.ts';
import { QueueingService } from './service.ts';
import { type Footprint, TaskMeter } from './task-meter.ts';

export type Scenario = Readonly<{
  settings: Settings;
  seconds: number;
  at(second: number): Conditions;
  replicas?: number;
  startMs?: number;
  /** Seconds between leader changes. */
  leaderTerm?: number;
  /** The second after which the leader stays. */
  lastElection?: number;
  /** Number of tasks for which the nodes have room. */
  room?: number;
  footprint?: Footprint;
  /** Whether the route has `queue: false`, or proxies without a queue. */
  lacksQueue?: boolean;
}>;

/** Hides measurements from the autoscaler, which shows that the simulation notices their absence. */
export type Blindness = 'abandoned' | 'rejected' | 'activity';

/** One simulated second. `slow` counts the responses that took longer than about 200 ms. */
export type Second = Readonly<{
  replicas: number;
  slow: number;
  /** The served visitors whose response was an error of the application. */
  failed: number;
  /** Visitors who got a response, and those who stopped retrying. */
  served: number;
  lost: number;
  reason: string;
  message: string;
  /** The reason of the recorded overload. */
  overload: string | undefined;
  /** True if a task waits for a node, and node autoscaling would add one. */
  wantsNode: boolean;
}>;

export type Run = Readonly<{
  seconds: readonly Second[];
  /** The decisions that changed the count or the reason, with their inputs. */
  records: readonly ScaleRecord[];
  writes: number;
  /** Returns the share of the visitors who arrived in these seconds and were served. */
  servedOf(from: number, to: number): number;
}>;

export const EPOCH_MS = Date.UTC(2026, 0, 5);
const WINDOWS = { fastMs: FAST_WINDOW_MS, stableMs: METRIC_WINDOW_MS };

/** Runs the production traffic table, forecast and `decide` against a simulated service. */
export function runScenario(scenario: Scenario, seed: number, blindness?: Blindness): Run {
  const { startMs = 2_000, leaderTerm = Infinity, room = Infinity } = scenario;
  const parsed = parseSettings({ max: '40', ...scenario.settings });
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  const { spec } = parsed;
  const isRouted = spec.metrics.some(({ kind }) =>
    ['latency', 'concurrency'].includes(kind?.$case ?? ''),
  );
  const service = new QueueingService(new SeededRandom(seed), isRouted && !scenario.lacksQueue);
  const written = new WrittenMemory();
  const seconds: Second[] = [];
  const records: ScaleRecord[] = [];
  let table = new TrafficTable(() => true);
  const request = { cores: scenario.at(0).workers ?? 1, memoryBytes: undefined };
  const meter = new TaskMeter(service.replicas, scenario.footprint ?? {});
  const isMetered = spec.metrics.some((metric) => signalOf(metric) !== undefined);
  let learner = new Learner(spec, request, undefined);
  let model: LoadModel | undefined;
  let memory = EMPTY_MEMORY;
  let replicas = scenario.replicas ?? 1;
  service.scale(replicas, () => (scenario.footprint ? EPOCH_MS : 0));
  for (let second = 0; second < scenario.seconds; second++) {
    const nowMs = EPOCH_MS + (second + 1) * 1000;
    if (second > 0 && second % leaderTerm === 0 && second <= (scenario.lastElection ?? Infinity)) {
      table = new TrafficTable(() => true);
      memory = written.resumed(replicas, nowMs);
      learner = new Learner(spec, request, model);
    }
    const { samples, ...visits } = service.run(nowMs - 1000, scenario.at(second));
    for (const [node, sample] of samples.entries())
      table.add(`n${node}`, { windowMs: 1000, routes: [visiblePart(sample, blindness)] }, nowMs);
    if (isMetered) meter.sample(nowMs, request.cores);
    const traffic: TrafficReader = {
      recent: (id, ms) => table.recent(id, ms, {}, nowMs),
      queue: (id) => table.queue(id, {}, nowMs),
    };
    const input: DecisionInput = {
      replicas,
      setReplicas: replicas,
      tasks: service.replicas.map(
        ({ readyAtMs }): TaskView =>
          readyAtMs <= nowMs
            ? { phase: 'ready', readySinceMs: readyAtMs }
            : { phase: readyAtMs === Infinity ? 'unplaced' : 'starting', readySinceMs: 0 },
      ),
      metrics: spec.metrics.map((metric) => {
        const signal = signalOf(metric);
        return signal === undefined
          ? routedInput(traffic, 'web', WINDOWS, missRuleOf(metric))
          : { kind: 'tasks', loads: meter.loads(signal, WINDOWS, nowMs) };
      }),
      activity: isMetered && blindness !== 'activity' ? meter.activity(WINDOWS, nowMs) : undefined,
      request,
      outlook: learner.outlook(nowMs),
      updating: false,
      knocks: replicas === 0 ? service.heldRequests : 0,
    };
    const decision = decide(spec, memory, input, nowMs);
    const { record } = decision;
    if (decision.replicas !== replicas || record.reason !== records.at(-1)?.reason) {
      records.push(truncateRecord(withInputs(record, { spec, memory, input })));
    }
    written.decided(decision, nowMs);
    learner.observe(decision);
    if (decision.replicas > replicas) learner.taskStarted(startMs);
    if (learner.shouldSave) model = learner.save();
    ({ memory, replicas } = decision);
    service.scale(replicas, (index) => (index < room ? nowMs + startMs : Infinity));
    seconds.push({
      replicas,
      ...visits,
      reason: record.reason,
      message: record.message,
      overload: memory.overload?.reason,
      wantsNode: replicas > room && !memory.isOneClient,
    });
  }
  const servedOf = (from: number, to: number) =>
    service.servedOf(EPOCH_MS / 1000 + from, EPOCH_MS / 1000 + to);
  return { seconds, records, writes: written.writes, servedOf };
}

function visiblePart(sample: RouteSample, blindness: Blindness | undefined): RouteSample {
  if (blindness === 'rejected') return { ...sample, rejected: undefined };
  // The arrivals would reveal the abandoned requests too.
  const blind = { ...sample, abandoned: undefined, arrived: sample.requests };
  return blindness === 'abandoned' ? blind : sample;
}

/** Summarizes the seconds from `from` up to `to`. */
export function summarize({ seconds }: Run, from = 0, to = seconds.length) {
  const part = seconds.slice(from, to);
  const sum = (of: (second: Second, index: number) => number) =>
    part.reduce((total, second, index) => total + of(second, index), 0);
  const counts = part.map(({ replicas }) => replicas);
  return {
    min: Math.min(...counts),
    max: Math.max(...counts),
    mean: sum(({ replicas }) => replicas) / part.length,
    changes: sum(({ replicas }, index) => Number(index > 0 && replicas !== counts[index - 1])),
    slowShare:
      sum(({ slow }) => slow) /
      Math.max(
        1,
        sum(({ served }) => served),
      ),
    servedShare:
      1 -
      sum(({ lost }) => lost) /
        Math.max(
          1,
          sum(({ served, lost }) => served + lost),
        ),
    throughput: sum(({ served }) => served) / part.length,
    bottleneckShare: sum(({ reason }) => Number(reason === 'bottleneck')) / part.length,
  };
}
