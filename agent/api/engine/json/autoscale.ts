import { ShoalError } from '../../../../shared/errors.ts';
import type {
  AutoscaleMetric,
  AutoscaleSchedule,
  AutoscaleSpec,
  ErrorPolicy,
  ExternalTarget,
  FastWindow,
  LatencyTarget,
  ResourceTarget,
  ScalingPolicy,
  ScalingRules,
  SourceAuth,
  TaskTarget,
} from '../../../../shared/gen/shoal/v1/autoscale.ts';
import {
  type Codec,
  exact,
  type FieldTable,
  flag,
  int64,
  list,
  maybe,
  ratio,
  sparse,
  text,
  via,
} from '../../../../shared/json/codec.ts';
import { SOURCES, type SourceCase } from '../../../../shared/model/autoscale/sources.ts';

const resourceTarget = exact<ResourceTarget>({
  utilization: ['Utilization', maybe(ratio)],
  average: ['Average', maybe(ratio)],
});

const taskTarget = exact<TaskTarget>({ perReplica: ['PerReplica', ratio] });

const latencyTarget = exact<LatencyTarget>({
  targetNs: ['Target', int64],
  percentile: ['Percentile', maybe(ratio)],
});

const sourceAuth = exact<SourceAuth>({
  username: ['Username', sparse(text)],
  passwordSecret: ['PasswordSecret', sparse(text)],
  tokenSecret: ['TokenSecret', sparse(text)],
  caSecret: ['CASecret', sparse(text)],
  credentialsSecret: ['CredentialsSecret', sparse(text)],
  certificateSecret: ['CertificateSecret', sparse(text)],
});

type Source = Readonly<{ target: ExternalTarget | undefined; auth?: SourceAuth | undefined }>;

/**
 * Codec for an external metric source. The JSON flattens the source's own fields, its credentials and the per-replica
 * target into one object.
 */
function source<T extends Source>(own: FieldTable<Omit<T, 'target' | 'auth'>>): Codec<T> {
  type Wire = Omit<T, 'target'> & ExternalTarget;
  const fields = {
    ...own,
    auth: ['Auth', maybe(sourceAuth)],
    perReplica: ['PerReplica', ratio],
    activation: ['Activation', sparse(ratio)],
  } as unknown as FieldTable<Wire>;
  return via(
    exact<Wire>(fields),
    ({ perReplica, activation, ...rest }) =>
      ({ ...rest, target: { perReplica, activation } }) as unknown as T,
    ({ target, ...rest }) =>
      ({
        ...rest,
        perReplica: target?.perReplica ?? 0,
        activation: target?.activation ?? 0,
      }) as unknown as Wire,
  );
}

type Kind = NonNullable<AutoscaleMetric['kind']>;
type KindName = Kind['$case'];
type ValueOf<K extends KindName> = Extract<Kind, { $case: K }>['value'];
type WireMetric = { name: string } & { [K in KindName]: ValueOf<K> | undefined };

type KindCodecs<Names extends KindName> = {
  readonly [K in Names]: readonly [string, Codec<ValueOf<K> | undefined>];
};

const sources = Object.fromEntries(
  SOURCES.map(({ $case, json, fields }) => {
    const own = Object.entries(fields).map(([name, field]) => [name, field.json]);
    return [$case, [json, maybe(source(Object.fromEntries(own)))]];
  }),
) as unknown as KindCodecs<SourceCase>;

const kinds: KindCodecs<KindName> = {
  cpu: ['CPU', maybe(resourceTarget)],
  memory: ['Memory', maybe(resourceTarget)],
  network: ['Network', maybe(taskTarget)],
  pids: ['Pids', maybe(taskTarget)],
  requests: ['Requests', maybe(taskTarget)],
  connections: ['Connections', maybe(taskTarget)],
  concurrency: ['Concurrency', maybe(taskTarget)],
  latency: ['Latency', maybe(latencyTarget)],
  ...sources,
};
const KIND_NAMES = Object.keys(kinds) as KindName[];

const metric: Codec<AutoscaleMetric> = via(
  exact<WireMetric>({ name: ['Name', sparse(text)], ...kinds }),
  (wire, path) => {
    const given = KIND_NAMES.filter((name) => wire[name] !== undefined);
    if (given.length > 1) {
      const names = given.map((name) => kinds[name][0]).join(' and ');
      throw new ShoalError(
        'invalid-argument',
        `${path} must specify exactly one metric type, but has ${names}`,
      );
    }
    const [only] = given;
    const kind = only === undefined ? undefined : ({ $case: only, value: wire[only] } as Kind);
    return { name: wire.name, kind };
  },
  ({ name, kind }) => {
    const none = Object.fromEntries(KIND_NAMES.map((other) => [other, undefined]));
    return { name, ...none, ...(kind && { [kind.$case]: kind.value }) } as unknown as WireMetric;
  },
);

type WirePolicy = {
  tasks: number | undefined;
  share: number | undefined;
  periodNs: number;
};

const policy: Codec<ScalingPolicy> = via(
  exact<WirePolicy>({
    tasks: ['Tasks', maybe(int64)],
    share: ['Share', maybe(ratio)],
    periodNs: ['Period', int64],
  }),
  ({ tasks, share, periodNs }, path): ScalingPolicy => {
    if (tasks !== undefined && share !== undefined) {
      throw new ShoalError('invalid-argument', `${path} must have Tasks or Share, not both`);
    }
    if (tasks !== undefined) return { change: { $case: 'tasks', value: tasks }, periodNs };
    if (share !== undefined) return { change: { $case: 'share', value: share }, periodNs };
    return { change: undefined, periodNs };
  },
  ({ change, periodNs }) => ({
    tasks: change?.$case === 'tasks' ? change.value : undefined,
    share: change?.$case === 'share' ? change.value : undefined,
    periodNs,
  }),
);

const rules = exact<ScalingRules>({
  stabilizeNs: ['Stabilize', maybe(int64)],
  select: ['Select', sparse(text)],
  policies: ['Policies', sparse(list(policy))],
});

const fast = exact<FastWindow>({
  disabled: ['Disabled', sparse(flag)],
  windowNs: ['Window', maybe(int64)],
  threshold: ['Threshold', maybe(ratio)],
});

const onError = exact<ErrorPolicy>({ after: ['After', int64], replicas: ['Replicas', int64] });

const schedule = exact<AutoscaleSchedule>({
  cron: ['Cron', text],
  forNs: ['For', int64],
  min: ['Min', int64],
  max: ['Max', maybe(int64)],
  timezone: ['Timezone', sparse(text)],
});

/**
 * Codec for a service's autoscaling spec. As in Docker's specs, durations are in nanoseconds, sizes are in bytes, and
 * ratios are fractions (0.7 for 70 %). Unknown fields are rejected as typos, because no Docker client adds fields to
 * this object.
 */
export const autoscaleSpec = exact<AutoscaleSpec>({
  mode: ['Mode', sparse(text)],
  min: ['Min', maybe(int64)],
  max: ['Max', int64],
  metrics: ['Metrics', sparse(list(metric))],
  toleranceUp: ['ToleranceUp', maybe(ratio)],
  toleranceDown: ['ToleranceDown', maybe(ratio)],
  up: ['Up', maybe(rules)],
  down: ['Down', maybe(rules)],
  fast: ['Fast', maybe(fast)],
  warmupNs: ['Warmup', maybe(int64)],
  onError: ['OnError', maybe(onError)],
  cooldownToZeroNs: ['CooldownToZero', maybe(int64)],
  schedules: ['Schedules', sparse(list(schedule))],
  forecast: ['Forecast', maybe(flag)],
});
