import { msToNs, NS_PER_SECOND } from '../../../../shared/docker/units.ts';
import type {
  AutoscaleSchedule,
  AutoscaleSpec,
  ScalingPolicy,
} from '../../../../shared/gen/shoal/v1/autoscale.ts';
import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  FAST_WINDOW_MAX_MS,
  SAMPLE_INTERVAL_MS,
} from '../../../../shared/model/autoscale/autoscale.ts';
import { parseAutoscaleLabels } from '../../../../shared/model/autoscale/labels.ts';
import { parseCron } from '../../../../shared/model/jobs/cron.ts';
import { isTimeZone } from '../../../../shared/model/jobs/time-zone.ts';
import { invalid } from '../../../model/errors.ts';
import { AutoscaleErrors, asPercent, asSeconds, type SettingPath } from './autoscale-errors.ts';
import { checkMetrics, isReadAtZero } from './autoscale-metrics.ts';
import { MAX_REPLICAS } from './limits.ts';

const HOUR_NS = 3_600 * NS_PER_SECOND;
const DAY_NS = 24 * HOUR_NS;
const MAX_SCHEDULES = 32;
const MAX_POLICIES = 8;
/**
 * The maximum stabilization window and scaling policy period, as in the Kubernetes HPA. Past recommendations and
 * scaling events are retained for these durations.
 */
const MAX_STABILIZE_NS = HOUR_NS;
const MAX_PERIOD_NS = HOUR_NS / 2;
const MAX_SCHEDULE_NS = 31 * DAY_NS;
const MODES = ['', 'active', 'recommend', 'off'];
const SELECTS = ['', 'max', 'min', 'disabled'];

/**
 * Validates the autoscaling settings, which come from labels (`labels: autoscale.max ...`) or from the API field
 * (`Autoscale.Max ...`). Throws one ShoalError `invalid-argument` that lists all problems.
 */
export function checkAutoscale(spec: ServiceSpec): void {
  const labels = parseAutoscaleLabels(spec.labels);
  if (labels?.ok === false) throw invalid(`labels: ${labels.errors.join('; ')}`);
  if (spec.autoscale !== undefined) collectErrors(spec, spec.autoscale, undefined);
  else if (labels !== undefined) collectErrors(spec, labels.spec, spec.labels);
}

function collectErrors(
  service: ServiceSpec,
  spec: AutoscaleSpec,
  labels: ServiceSpec['labels'] | undefined,
): void {
  if (spec.mode === 'off') return;
  const errors = new AutoscaleErrors(labels);
  checkAll(errors, service, spec);
  if (errors.problems.length > 0) throw invalid(errors.problems.join('; '));
}

function checkAll(errors: AutoscaleErrors, service: ServiceSpec, spec: AutoscaleSpec): void {
  if (service.mode?.$case !== 'replicated') {
    errors.add(
      ['', ''],
      'requires a replicated service: global services and jobs cannot be autoscaled',
    );
    return;
  }
  errors.word(['Mode', 'mode'], spec.mode, MODES);
  checkRange(errors, spec);
  checkMetrics(errors, service, spec);
  checkBehavior(errors, spec);
  if (spec.schedules.length > MAX_SCHEDULES) {
    errors.add(['Schedules', 'schedule'], `can have at most ${MAX_SCHEDULES} entries`);
    return;
  }
  spec.schedules.forEach((schedule, index) => {
    checkSchedule(errors, spec, schedule, index);
  });
}

function checkRange(errors: AutoscaleErrors, spec: AutoscaleSpec): void {
  const { max, min } = spec;
  const maxPath: SettingPath = ['Max', 'max'];
  if (max <= 0) {
    // `max` is also 0 if an API client omits the field.
    errors.add(maxPath, `must be at least 1, not ${max}: specify the maximum number of replicas`);
    return;
  }
  if (max > MAX_REPLICAS) {
    errors.add(maxPath, `must be at most ${MAX_REPLICAS}, not ${max}`);
  }
  if (min === undefined) return;
  const minPath: SettingPath = ['Min', 'min'];
  if (min < 0) errors.add(minPath, `cannot be negative, got ${min}`);
  else if (min > max) errors.add(minPath, `${min} is greater than max (${max})`);
  else if (min === 0) checkZero(errors, spec, minPath);
}

/**
 * Scaling to zero requires a metric that works without running tasks. Otherwise the service could never scale up again.
 */
function checkZero(errors: AutoscaleErrors, spec: AutoscaleSpec, field: SettingPath): void {
  if (spec.metrics.some(isReadAtZero)) return;
  errors.add(
    field,
    '0 requires a metric that can be read with no running tasks (requests, connections, concurrency, latency or an external source): add such a metric, or set the minimum to 1',
  );
}

function checkBehavior(errors: AutoscaleErrors, spec: AutoscaleSpec): void {
  errors.between(['ToleranceUp', 'tolerance.up'], spec.toleranceUp, 0, 10, asPercent);
  errors.between(['ToleranceDown', 'tolerance.down'], spec.toleranceDown, 0, 0.99, asPercent);
  for (const [field, direction] of [
    ['Up', 'up'],
    ['Down', 'down'],
  ] as const) {
    const rules = spec[direction];
    if (rules === undefined) continue;
    const stabilize: SettingPath = [`${field}.Stabilize`, `${direction}.stabilize`];
    errors.between(stabilize, rules.stabilizeNs, 0, MAX_STABILIZE_NS, asSeconds);
    errors.word([`${field}.Select`, `${direction}.select`], rules.select, SELECTS);
    checkPolicies(errors, field, direction, rules.policies);
  }
  const window: SettingPath = ['Fast.Window', 'fast.window'];
  const [shortest, longest] = [SAMPLE_INTERVAL_MS, FAST_WINDOW_MAX_MS].map(msToNs);
  errors.between(window, spec.fast?.windowNs, shortest ?? 0, longest ?? 0, asSeconds);
  errors.between(['Fast.Threshold', 'fast.threshold'], spec.fast?.threshold, 1, 100, asPercent);
  errors.between(['Warmup', 'warmup'], spec.warmupNs, 0, HOUR_NS, asSeconds);
  const cooldown: SettingPath = ['CooldownToZero', 'cooldown-to-zero'];
  errors.between(cooldown, spec.cooldownToZeroNs, 0, DAY_NS, asSeconds);
  checkOnError(errors, spec);
}

function checkPolicies(
  errors: AutoscaleErrors,
  field: string,
  direction: string,
  policies: readonly ScalingPolicy[],
): void {
  if (policies.length > MAX_POLICIES) {
    errors.add(
      [`${field}.Policies`, `${direction}.policies`],
      `can have at most ${MAX_POLICIES} entries`,
    );
  }
  policies.forEach(({ change, periodNs }, index) => {
    const at = (leaf: string): SettingPath => [
      `${field}.Policies[${index}]${leaf}`,
      `${direction}.policies`,
    ];
    errors.between(at('.Period'), periodNs, NS_PER_SECOND, MAX_PERIOD_NS, asSeconds);
    if (change === undefined) errors.add(at(''), 'needs Tasks or Share');
    else errors.above0(at(change.$case === 'tasks' ? '.Tasks' : '.Share'), change.value);
  });
}

function checkOnError(errors: AutoscaleErrors, spec: AutoscaleSpec): void {
  const { onError, min = 1, max } = spec;
  if (onError === undefined) return;
  const { after, replicas } = onError;
  if (after < 0) errors.add(['OnError.After', 'on-error.after'], `cannot be negative`);
  if (after > 0 && (replicas < min || replicas > max)) {
    errors.add(
      ['OnError.Replicas', 'on-error.replicas'],
      `${replicas} is not between ${min} and ${max}`,
    );
  }
}

function checkSchedule(
  errors: AutoscaleErrors,
  spec: AutoscaleSpec,
  { cron, forNs, min, max, timezone }: AutoscaleSchedule,
  index: number,
): void {
  const at = (field: string, leaf: string): SettingPath => [
    `Schedules[${index}].${field}`,
    `schedule.${index}.${leaf}`,
  ];
  if (parseCron(cron) === undefined) {
    errors.add(
      at('Cron', 'cron'),
      `${JSON.stringify(cron)} is not a valid cron expression: use minute hour day month weekday, like 0 8 * * 1-5`,
    );
  }
  if (!isTimeZone(timezone)) {
    errors.add(
      at('Timezone', 'timezone'),
      `${JSON.stringify(timezone)} is not a known time zone: use an IANA name, like Europe/Paris`,
    );
  }
  errors.between(at('For', 'for'), forNs, NS_PER_SECOND, MAX_SCHEDULE_NS, asSeconds);
  const maxReplicas = max ?? spec.max;
  if (max !== undefined && (max < 1 || max > MAX_REPLICAS)) {
    errors.add(at('Max', 'max'), `must be from 1 to ${MAX_REPLICAS}, not ${max}`);
  }
  if (min < 0) errors.add(at('Min', 'min'), `cannot be negative, got ${min}`);
  else if (min > maxReplicas)
    errors.add(at('Min', 'min'), `${min} is greater than max (${maxReplicas})`);
  else if (min === 0) checkZero(errors, spec, at('Min', 'min'));
}
