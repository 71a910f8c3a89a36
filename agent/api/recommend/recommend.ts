import type { RecommendationJson } from '../../../shared/docker/api/advice.ts';
import { formatBinarySize } from '../../../shared/docker/size.ts';
import { MIB, NANO_CPUS_PER_CPU } from '../../../shared/docker/units.ts';
import type { ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { withAutoscaleDefaults } from '../../../shared/model/autoscale/autoscale.ts';
import { effectiveAutoscale } from '../../../shared/model/autoscale/labels.ts';
import { DAY_MS } from '../../containers/usage/profile.ts';
import type { Evidence } from './evidence.ts';

/** With less data, only OOM kills lead to a recommendation. */
const MIN_PERIOD_MS = 3 * 60_000;
const MIN_SAMPLES = 3;
/** A higher confidence than `low` also needs this many samples, which a job that runs once a day does not have. */
const CONFIDENT_SAMPLES = 60;

const RESERVATION_MARGIN = 1.15;
/** CPU samples are averages over a minute, so the limit leaves room for the bursts that they hide. */
const CPU_LIMIT_FACTOR = 2;
const MEMORY_LIMIT_FACTOR = 1.3;
/** Above this fraction of throttled periods, the measured usage understates the demand. */
const THROTTLED = 0.05;
const THROTTLED_FACTOR = 1.5;
/** The demand of a killed task is unknown, so its limit rises by a factor and by a minimum amount. */
const OOM_FACTOR = 1.5;
const OOM_MIN_INCREASE_BYTES = 100 * MIB;

const CORE_STEP = 0.01;
/** A lower CPU limit would slow down the start of almost any program. */
const MIN_LIMIT_CORES = 0.25;
const MIN_RESERVATION_BYTES = 8 * MIB;
const MIN_LIMIT_BYTES = 32 * MIB;

/** A reservation and a limit, in cores or bytes. 0 means that the setting has no value. */
export type Sizing = Readonly<{ reservation: number; limit: number }>;

export type Recommendation = Readonly<{
  confidence: RecommendationJson['Confidence'];
  cpu: Sizing | undefined;
  memory: Sizing | undefined;
  notes: readonly string[];
}>;

/** The size of the nodes that run the service. A value is infinite if it is unknown. */
export type Capacity = Readonly<{ smallestCores: number; largestBytes: number }>;

type Resource = 'cpu' | 'memory';

export function currentSizing(spec: ServiceSpec | undefined): Record<Resource, Sizing> {
  const { reservations, limits } = spec?.task?.resources ?? {};
  const cores = (nanoCpus = 0) => nanoCpus / NANO_CPUS_PER_CPU;
  return {
    cpu: { reservation: cores(reservations?.nanoCpus), limit: cores(limits?.nanoCpus) },
    memory: { reservation: reservations?.memoryBytes ?? 0, limit: limits?.memoryBytes ?? 0 },
  };
}

/** Proposes the reservations and limits of a service's tasks. */
export function recommend(
  spec: ServiceSpec | undefined,
  evidence: Evidence,
  capacity: Capacity,
): Recommendation {
  const current = currentSizing(spec);
  const confidence = confidenceOf(evidence);
  const hasData = confidence !== 'none';
  const notes: string[] = [];
  const adjusted = (resource: Resource, sizing: Sizing | undefined) =>
    sizing && forAutoscaling(spec, resource, sizing, notes);
  const cpu = adjusted(
    'cpu',
    hasData ? cpuSizing(evidence, current.cpu, capacity, notes) : undefined,
  );
  const memory = adjusted(
    'memory',
    hasData || evidence.oomBytes > 0 ? memorySizing(evidence, current.memory, notes) : undefined,
  );
  if (memory !== undefined && memory.reservation > capacity.largestBytes) {
    notes.push('The memory reservation exceeds the memory of every node that runs the service.');
  }
  const hasResult = cpu !== undefined || memory !== undefined;
  return { confidence: !hasResult ? 'none' : hasData ? confidence : 'low', cpu, memory, notes };
}

function confidenceOf({ period, samples }: Evidence): Recommendation['confidence'] {
  const observedMs = period === undefined ? 0 : period.toMs - period.fromMs;
  if (observedMs < MIN_PERIOD_MS || samples < MIN_SAMPLES) return 'none';
  if (observedMs < DAY_MS || samples < CONFIDENT_SAMPLES) return 'low';
  return observedMs < 7 * DAY_MS ? 'medium' : 'high';
}

function cpuSizing(
  { cpu, throttled = 0 }: Evidence,
  current: Sizing,
  { smallestCores }: Capacity,
  notes: string[],
): Sizing | undefined {
  if (cpu === undefined) return undefined;
  const isThrottled = throttled > THROTTLED;
  if (isThrottled) {
    notes.push(
      `The CPU limit throttled the tasks in ${Math.round(throttled * 100)}% of the scheduling periods, so their demand may be higher than their usage.`,
    );
  }
  const wanted = Math.max(
    MIN_LIMIT_CORES,
    cpu.Peak * CPU_LIMIT_FACTOR,
    isThrottled ? current.limit * THROTTLED_FACTOR : 0,
  );
  // A node cannot start a container whose limit exceeds the node's cores.
  const limit = Math.min(roundCores(wanted), smallestCores);
  return { reservation: Math.min(limit, roundCores(cpu.P90 * RESERVATION_MARGIN)), limit };
}

function memorySizing(
  { memory, oomBytes }: Evidence,
  current: Sizing,
  notes: string[],
): Sizing | undefined {
  if (memory === undefined && oomBytes === 0) return undefined;
  const { P90 = 0, Peak = 0 } = memory ?? {};
  const afterKill =
    oomBytes > 0 ? Math.max(oomBytes * OOM_FACTOR, oomBytes + OOM_MIN_INCREASE_BYTES) : 0;
  if (oomBytes > 0) {
    const cause =
      current.limit === 0
        ? 'The service has no memory limit, so the node may have run out of memory.'
        : 'The memory that it needed is unknown, so check again after you apply the recommendation.';
    notes.push(`A process was killed at ${formatBinarySize(oomBytes)}. ${cause}`);
  }
  return {
    reservation: roundBytes(Math.max(MIN_RESERVATION_BYTES, P90 * RESERVATION_MARGIN, oomBytes)),
    limit: roundBytes(Math.max(MIN_LIMIT_BYTES, Peak * MEMORY_LIMIT_FACTOR, afterKill)),
  };
}

/**
 * Keeps the denominator of a utilization target unchanged. The autoscaler holds the usage per task near the target, so
 * a reservation that followed the usage would shrink with every recommendation and add replicas.
 */
function forAutoscaling(
  spec: ServiceSpec | undefined,
  resource: Resource,
  sizing: Sizing,
  notes: string[],
): Sizing {
  const target = utilizationTarget(spec, resource);
  if (target === undefined) return sizing;
  const current = currentSizing(spec)[resource];
  const denominator = current.reservation || current.limit;
  const isCpu = resource === 'cpu';
  const shown = (value: number) =>
    isCpu ? String(Number(value.toFixed(3))) : formatBinarySize(value);
  const name = isCpu ? 'CPU' : 'memory';
  const percent = `${Number((target * 100).toFixed(1))}%`;
  if (denominator === 0) {
    notes.push(`The autoscaling target of ${percent} will refer to this ${name} reservation.`);
    return sizing;
  }
  const basis = current.reservation > 0 ? 'reservation' : 'limit';
  notes.push(
    `The autoscaling target is ${percent} of the ${name} ${basis}, so a reservation of ${shown(denominator)} keeps the replica count unchanged.`,
  );
  if (denominator !== sizing.reservation) {
    notes.push(
      `Usage alone suggests ${shown(sizing.reservation)}. To reserve that, first make the target absolute: shoal service autoscale ${spec?.name} --${resource} ${shown(denominator * target)}`,
    );
  }
  return { reservation: denominator, limit: Math.max(sizing.limit, denominator) };
}

function utilizationTarget(spec: ServiceSpec | undefined, resource: Resource): number | undefined {
  const scaling = spec && effectiveAutoscale(spec);
  if (scaling === undefined) return undefined;
  return withAutoscaleDefaults(scaling)
    .metrics.map(({ kind }) => (kind?.$case === resource ? kind.value.utilization : undefined))
    .find((utilization) => utilization !== undefined);
}

function roundCores(cores: number): number {
  return Math.max(1, Math.ceil(Number((cores / CORE_STEP).toFixed(6)))) / 100;
}

/** Rounds up to whole MiB, in steps of at most a sixteenth of the value. */
function roundBytes(bytes: number): number {
  const step = Math.max(MIB, 2 ** (Math.floor(Math.log2(bytes)) - 4));
  return Math.ceil(bytes / step) * step;
}
