import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type {
  Knock,
  ServiceMemory,
  TaskSample,
  TaskSamples,
} from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { ProxySample, RouteSample } from '../../../shared/gen/shoal/v1/ingress.ts';
import type { NodeSamples, SampleBatch } from '../../../shared/gen/shoal/v1/peer.ts';
import type { Log } from '../../../shared/log.ts';
import { CLIENT_GROUPS, LATENCY_BOUNDS_MS } from '../../../shared/model/http/latency.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';

/**
 * Minimum interval between batches of load samples to the leader. Wake-ups (`Knock`), which ask to scale a service up
 * from zero, bypass the interval because a client is waiting.
 */
const BATCH_PERIOD_MS = 500;
/** Minimum interval between batches while requests wait in a proxy's queue, which can require more tasks. */
const QUEUE_PERIOD_MS = 100;
/** Delay for batching samples that arrive together, and minimum interval between batches with wake-ups. */
const BATCH_DELAY_MS = 5;
/** Maximum number of samples and wake-ups per call, which is about 0.5 MB. */
const BATCH_MAX_SAMPLES = 5_000;
/**
 * Maximum number of queued messages per node. At one per second, it covers a short leader outage. The oldest are
 * dropped.
 */
const NODE_MAX_MESSAGES = 4;
/** Maximum number of task samples, and of route samples, per message. A node runs a few hundred tasks. */
const MESSAGE_MAX_SAMPLES = 2_000;
/** Maximum number of unresponsive tasks per message. They do not count towards the size of a batch. */
const MESSAGE_MAX_UNRESPONSIVE = 32;
/** Size of a route's sample with its histograms, relative to a task's sample. */
const ROUTE_SAMPLE_WEIGHT = 3;
/** Maximum number of wake-ups per node, both in one message and in the queue. */
const NODE_MAX_WAKEUPS = 1_000;
/** Valid ids have 25 characters. Much longer ones are dropped, because they could make a batch too large to send. */
const ID_MAX_LENGTH = 64;
/** Older samples and wake-ups are dropped. The samples are stale, and the waiting clients have given up. */
const TOO_OLD_MS = 10_000;

export type SampleRelayDeps = Readonly<{
  /** Sends a batch of load samples and wake-ups to the leader. */
  send: (batch: SampleBatch, signal: AbortSignal) => Promise<void>;
  clock: Clock;
  log: Log;
}>;

type Received = Readonly<{ atMs: number; samples: readonly TaskSample[]; memory: ServiceMemory[] }>;
type Pending = {
  messages: Received[];
  /** The proxy's samples have their own queue, because an agent can send them in separate messages. */
  proxySamples: Readonly<{ atMs: number; proxy: ProxySample }>[];
  /** By service id, the number of client connections that wait for a task, and the arrival time of the first. */
  knocks: Map<string, { connections: number; atMs: number }>;
};
type NodeBatch = Readonly<{ nodeId: string; pending: Pending }>;

/**
 * Relays the agents' samples and wake-ups to the leader in batches. A wake-up (`Knock`) reports connections that a node
 * holds for a service with no running tasks.
 *
 * Nothing is acknowledged. Samples that cannot be delivered in time are dropped, because new ones arrive every second.
 * Wake-ups are summed until they are delivered.
 */
export class SampleRelay {
  readonly #deps: SampleRelayDeps;
  readonly #pending = new Map<string, Pending>();
  readonly #wakeup = new WakeSignal();
  #isUrgent = false;
  #hasWaiting = false;
  #wakeEarly: (() => void) | undefined;

  constructor(deps: SampleRelayDeps) {
    this.#deps = deps;
  }

  add(nodeId: string, { samples, knocks, proxy, memory: report }: TaskSamples): void {
    const memory = report?.services ?? [];
    const atMs = this.#deps.clock.monotonicMs();
    const pending = this.#pendingOf(nodeId);
    if (samples.length + memory.length > 0) {
      const valid = samples.slice(0, MESSAGE_MAX_SAMPLES).filter(hasIds);
      const sizes = memory
        .slice(0, MESSAGE_MAX_SAMPLES)
        .filter(({ serviceId }) => serviceId.length <= ID_MAX_LENGTH);
      pending.messages.push({ atMs, samples: valid, memory: sizes });
      if (pending.messages.length > NODE_MAX_MESSAGES) pending.messages.shift();
    }
    if (proxy !== undefined) {
      const routes = proxy.routes.slice(0, MESSAGE_MAX_SAMPLES).filter(isBounded);
      const taskIds = proxy.unresponsive?.taskIds
        .slice(0, MESSAGE_MAX_UNRESPONSIVE)
        .filter((id) => id.length <= ID_MAX_LENGTH);
      const unresponsive = taskIds && { unresponsive: { taskIds } };
      this.#hasWaiting ||= routes.some(({ queue }) => queue?.waiting);
      pending.proxySamples.push({ atMs, proxy: { ...proxy, routes, ...unresponsive } });
      if (pending.proxySamples.length > NODE_MAX_MESSAGES) pending.proxySamples.shift();
    }
    for (const { serviceId, connections } of knocks.slice(0, NODE_MAX_WAKEUPS)) {
      if (connections === 0 || serviceId.length > ID_MAX_LENGTH) continue;
      addWakeup(pending, serviceId, connections, atMs);
      this.#isUrgent = true;
    }
    this.#wakeup.notify();
    this.#wakeEarly?.();
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#deps;
    let sentAtMs = Number.NEGATIVE_INFINITY;
    while (!signal.aborted) {
      await this.#wakeup.wait(signal);
      await this.#pause(sentAtMs, signal);
      if (signal.aborted) return;
      sentAtMs = clock.monotonicMs();
      const taken = this.#take();
      let sent = 0;
      try {
        for (const part of inBatches(taken)) {
          await this.#deps.send({ nodes: part.flatMap((each) => this.#message(each)) }, signal);
          sent += part.length;
        }
      } catch (error) {
        if (signal.aborted) return;
        log.debug('failed to send autoscaling metric samples to the leader', {
          error: messageOf(error),
        });
        // Wait a full batch period even if requests to scale up from zero are pending, because a new leader will not be
        // available within their usual interval of 5 ms.
        await sleepOrAbort(clock, BATCH_PERIOD_MS, signal);
        this.#requeue(taken.slice(sent));
      }
    }
  }

  /** Waits until the next batch is due. Wake-ups and waiting requests shorten the wait. */
  async #pause(sentAtMs: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    const gatheredAtMs = clock.monotonicMs() + BATCH_DELAY_MS;
    const dueMs = () => {
      if (this.#isUrgent) return sentAtMs + BATCH_DELAY_MS;
      const periodMs = this.#hasWaiting ? QUEUE_PERIOD_MS : BATCH_PERIOD_MS;
      return Math.max(gatheredAtMs, sentAtMs + periodMs);
    };
    while (!signal.aborted && dueMs() > clock.monotonicMs()) {
      const untilMs = dueMs();
      const earlyWake = new AbortController();
      this.#wakeEarly = () => {
        if (dueMs() < untilMs) earlyWake.abort();
      };
      const either = AbortSignal.any([signal, earlyWake.signal]);
      await sleepOrAbort(clock, untilMs - clock.monotonicMs(), either);
      if (!earlyWake.signal.aborted) break;
    }
    this.#wakeEarly = undefined;
  }

  #pendingOf(nodeId: string): Pending {
    const known = this.#pending.get(nodeId);
    if (known !== undefined) return known;
    const pending: Pending = { messages: [], proxySamples: [], knocks: new Map() };
    this.#pending.set(nodeId, pending);
    return pending;
  }

  #take(): NodeBatch[] {
    const taken: NodeBatch[] = [];
    for (const [nodeId, pending] of this.#pending) taken.push({ nodeId, pending });
    this.#pending.clear();
    this.#isUrgent = false;
    this.#hasWaiting = false;
    this.#wakeup.clear();
    return taken;
  }

  #requeue(taken: readonly NodeBatch[]): void {
    const oldestMs = this.#deps.clock.monotonicMs() - TOO_OLD_MS;
    for (const { nodeId, pending } of taken) {
      const recent = pending.messages.filter(({ atMs }) => atMs > oldestMs);
      const knocks = [...pending.knocks].filter(([, { atMs }]) => atMs > oldestMs);
      const proxySamples = pending.proxySamples.filter(({ atMs }) => atMs > oldestMs);
      if (recent.length === 0 && knocks.length === 0 && proxySamples.length === 0) continue;
      const into = this.#pendingOf(nodeId);
      into.messages = [...recent, ...into.messages].slice(-NODE_MAX_MESSAGES);
      into.proxySamples = [...proxySamples, ...into.proxySamples].slice(-NODE_MAX_MESSAGES);
      for (const [serviceId, { connections, atMs }] of knocks) {
        addWakeup(into, serviceId, connections, atMs);
        this.#isUrgent = true;
      }
      this.#wakeup.notify();
    }
  }

  #message({ nodeId, pending: { messages, proxySamples, knocks } }: NodeBatch): NodeSamples[] {
    const nowMs = this.#deps.clock.monotonicMs();
    const parts = messages.map(({ atMs, samples, memory }) =>
      nodeSamples(nodeId, nowMs - atMs, samples, [], memory),
    );
    for (const { atMs, proxy } of proxySamples) {
      const samples = { samples: [], knocks: [], proxy };
      parts.push({ nodeId, ageMs: Math.round(nowMs - atMs), samples });
    }
    if (knocks.size === 0) return parts;
    const heldConnections = [...knocks].map(([serviceId, { connections }]) => ({
      serviceId,
      connections,
    }));
    return [...parts, nodeSamples(nodeId, 0, [], heldConnections)];
  }
}

function nodeSamples(
  nodeId: string,
  ageMs: number,
  samples: readonly TaskSample[],
  knocks: Knock[] = [],
  memory: ServiceMemory[] = [],
): NodeSamples {
  const report = memory.length > 0 && { memory: { services: memory } };
  return {
    nodeId,
    ageMs: Math.round(ageMs),
    samples: { samples: [...samples], knocks, ...report },
  };
}

const MAX_CONNECTIONS = 0xffff_ffff;

function hasIds({ taskId, serviceId }: TaskSample): boolean {
  return taskId.length <= ID_MAX_LENGTH && serviceId.length <= ID_MAX_LENGTH;
}

function isBounded({ serviceId, route, latencyCounts, abandoned }: RouteSample): boolean {
  return (
    serviceId.length <= ID_MAX_LENGTH &&
    route.length <= ID_MAX_LENGTH &&
    latencyCounts.length <= LATENCY_BOUNDS_MS.length &&
    (abandoned?.waitCounts.length ?? 0) <= LATENCY_BOUNDS_MS.length &&
    (abandoned?.clientCounts.length ?? 0) <= CLIENT_GROUPS
  );
}

function addWakeup(pending: Pending, serviceId: string, connections: number, atMs: number): void {
  const known = pending.knocks.get(serviceId);
  if (known === undefined && pending.knocks.size >= NODE_MAX_WAKEUPS) return;
  const sum = Math.min(MAX_CONNECTIONS, (known?.connections ?? 0) + connections);
  pending.knocks.set(serviceId, {
    connections: sum,
    atMs: Math.min(atMs, known?.atMs ?? atMs),
  });
}

function inBatches(taken: readonly NodeBatch[]): NodeBatch[][] {
  const batches: NodeBatch[][] = [];
  let batch: NodeBatch[] = [];
  let size = 0;
  for (const one of taken) {
    const { messages, proxySamples, knocks } = one.pending;
    const routes = proxySamples.reduce((sum, { proxy }) => sum + proxy.routes.length, 0);
    const others = messages.reduce(
      (sum, { samples, memory }) => sum + samples.length + memory.length,
      knocks.size,
    );
    const count = others + routes * ROUTE_SAMPLE_WEIGHT;
    if (batch.length > 0 && size + count > BATCH_MAX_SAMPLES) {
      batches.push(batch);
      batch = [];
      size = 0;
    }
    batch.push(one);
    size += count;
  }
  if (batch.length > 0) batches.push(batch);
  return batches;
}
