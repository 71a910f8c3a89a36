import type {
  AutoscaleMetric,
  AutoscaleSchedule,
  AutoscaleSpec,
  ScalingRules,
} from '../../gen/shoal/v1/autoscale.ts';
import { nearest } from '../../text/nearest.ts';
import {
  COMMON_LEAVES,
  knownNear,
  leavesOf,
  METRIC_KEYS,
  METRICS,
  type MetricKey,
  PART,
  RULES,
  SCALARS,
  SCHEDULE,
  SINGLE,
} from './keys.ts';
import { SOURCES, type SourceDescription, sourceByKey } from './sources.ts';
import { amount, type ValueCodec } from './values.ts';

/** An autoscaling spec as flat key-value strings, such as `cpu` -> `70%` or `redis-list.mails.key` -> `mails`. */
export type Settings = Readonly<Record<string, string>>;

/**
 * An invalid setting, such as key `max` with message `is missing: ...`. `meant` suggests a correction for a misspelled
 * key.
 */
export type SettingError = Readonly<{ key: string; message: string; meant?: string }>;

export type SettingsResult =
  | Readonly<{ ok: true; spec: AutoscaleSpec }>
  | Readonly<{ ok: false; errors: readonly SettingError[] }>;

/**
 * Parses settings into a spec, or returns all errors. It checks only the syntax, and not whether the spec suits the
 * service. `max` is required unless autoscaling is off.
 */
export function parseSettings(settings: Settings): SettingsResult {
  const reader = new Reader(settings);
  const spec = reader.spec();
  return reader.errors.length === 0 ? { ok: true, spec } : { ok: false, errors: reader.errors };
}

type NamedSource = Readonly<{ source: SourceDescription; name: string }>;

class Reader {
  readonly errors: SettingError[] = [];
  readonly #settings: Settings;

  constructor(settings: Settings) {
    this.#settings = settings;
  }

  spec(): AutoscaleSpec {
    const { sources, schedules } = this.#grouped();
    const isOff = this.#one('enable', SINGLE.enable) === false;
    const mode = isOff ? 'off' : (this.#one('mode', SINGLE.mode) ?? '');
    const max =
      mode === 'off'
        ? this.#one('max', SINGLE.max)
        : this.#required('max', SINGLE.max, 'the maximum number of replicas, like 20');
    const tolerance = this.#one('tolerance', SINGLE.tolerance);
    return {
      mode,
      min: this.#one('min', SINGLE.min),
      max: max ?? 0,
      metrics: [
        ...METRIC_KEYS.flatMap((key) => this.#metric(key)),
        ...sources.flatMap((source) => this.#source(source)),
      ],
      toleranceUp: this.#one('tolerance.up', SINGLE['tolerance.up']) ?? tolerance,
      toleranceDown: this.#one('tolerance.down', SINGLE['tolerance.down']) ?? tolerance,
      up: this.#rules('up'),
      down: this.#rules('down'),
      fast: this.#fast(),
      forecast: this.#one('forecast', SINGLE.forecast),
      warmupNs: this.#one('warmup', SINGLE.warmup),
      onError: this.#onError(),
      cooldownToZeroNs: this.#one('cooldown-to-zero', SINGLE['cooldown-to-zero']),
      schedules: schedules.flatMap((name) => this.#schedule(name)),
    };
  }

  #one<T>(key: string, codec: ValueCodec<T>): T | undefined {
    const text = Object.hasOwn(this.#settings, key) ? this.#settings[key] : undefined;
    if (text === undefined) return undefined;
    const value = codec.read(text.trim());
    if (value === undefined) {
      this.#addError(key, `${JSON.stringify(text)} is invalid: expected ${codec.expected}`);
    }
    return value;
  }

  #required<T>(key: string, codec: ValueCodec<T>, expected = codec.expected): T | undefined {
    if (!Object.hasOwn(this.#settings, key)) this.#addError(key, `is missing: specify ${expected}`);
    return this.#one(key, codec);
  }

  #addError(key: string, message: string): void {
    this.errors.push({ key, message });
  }

  /** Finds the sources and schedules that the keys refer to, and records an error for each unknown key. */
  #grouped(): { sources: NamedSource[]; schedules: string[] } {
    const sources = new Map<string, NamedSource>();
    const schedules = new Set<string>();
    for (const key of Object.keys(this.#settings)) {
      if (SCALARS.has(key)) continue;
      const [kind = '', ...rest] = key.split('.');
      const leaf = rest.at(-1) ?? '';
      const name = rest.length === 2 ? (rest[0] ?? '') : '';
      const source = sourceByKey(kind);
      if (rest.length === 2 && !PART.test(name)) this.#unknown(key);
      else if (kind === 'schedule' && rest.length === 2 && Object.hasOwn(SCHEDULE, leaf)) {
        schedules.add(name);
      } else if (source && rest.length <= 2 && leavesOf(source).includes(leaf)) {
        sources.set(`${kind}.${name}`, { source, name });
      } else this.#unknown(key);
    }
    const order = (a: NamedSource, b: NamedSource) =>
      SOURCES.indexOf(a.source) - SOURCES.indexOf(b.source) || (a.name < b.name ? -1 : 1);
    return {
      sources: [...sources.values()].sort(order),
      schedules: [...schedules].sort(),
    };
  }

  #unknown(key: string): void {
    const meant = nearest(key, knownNear(key));
    this.errors.push({ key, message: 'is unknown', ...(meant !== undefined && { meant }) });
  }

  #metric(key: MetricKey): AutoscaleMetric[] {
    if (key === 'cpu' || key === 'memory') {
      const value = this.#one(key, METRICS[key]);
      return value === undefined ? [] : [{ name: '', kind: { $case: key, value: { ...value } } }];
    }
    if (key === 'latency') return this.#latency();
    const perReplica = this.#one(key, METRICS[key]);
    return perReplica === undefined
      ? []
      : [{ name: '', kind: { $case: key, value: { perReplica } } }];
  }

  #latency(): AutoscaleMetric[] {
    const percentile = this.#one('latency.percentile', SINGLE['latency.percentile']);
    const targetNs =
      percentile === undefined
        ? this.#one('latency', METRICS.latency)
        : this.#required('latency', METRICS.latency);
    if (targetNs === undefined) return [];
    return [{ name: '', kind: { $case: 'latency', value: { targetNs, percentile } } }];
  }

  #source({ source, name }: NamedSource): AutoscaleMetric[] {
    const kind = source.key;
    const at = (leaf: string) => (name === '' ? `${kind}.${leaf}` : `${kind}.${name}.${leaf}`);
    const maybe = (leaf: keyof typeof COMMON_LEAVES) =>
      this.#one(at(leaf), COMMON_LEAVES[leaf] as ValueCodec<string>) ?? '';
    const perReplica = this.#required(
      at('per-replica'),
      amount,
      'the target value per replica, like 5',
    );
    const activation = this.#one(at('activation'), amount);
    const auth = {
      username: maybe('username'),
      passwordSecret: maybe('password-secret'),
      tokenSecret: maybe('token-secret'),
      caSecret: maybe('ca-secret'),
      credentialsSecret: maybe('credentials-secret'),
      certificateSecret: maybe('certificate-secret'),
    };
    const common = {
      auth: Object.values(auth).some((given) => given !== '') ? auth : undefined,
      target: { perReplica: perReplica ?? 0, activation: activation ?? 0 },
    };
    const isGiven = (leaf: string) => Object.hasOwn(this.#settings, at(leaf));
    const own = Object.entries(source.fields).flatMap(([leaf, { setting, json, required }]) => {
      const isRequired = required === true || (required !== undefined && !isGiven(required.unless));
      const given = isRequired ? this.#required(at(leaf), setting) : this.#one(at(leaf), setting);
      const value = given ?? json[1].decode(undefined, leaf);
      return value === undefined ? [] : [[leaf, value]];
    });
    const value = { ...Object.fromEntries(own), ...common };
    return [{ name, kind: { $case: source.$case, value } }];
  }

  #rules(direction: 'up' | 'down'): ScalingRules | undefined {
    const stabilizeNs = this.#one(`${direction}.stabilize`, RULES.stabilize);
    const given = this.#one(`${direction}.policies`, RULES.policies);
    const select = this.#one(`${direction}.select`, RULES.select);
    if (stabilizeNs === undefined && given === undefined && select === undefined) return undefined;
    return { stabilizeNs, select: select ?? '', policies: given ?? [] };
  }

  #fast(): AutoscaleSpec['fast'] {
    const windowNs = this.#one('fast.window', SINGLE['fast.window']);
    const threshold = this.#one('fast.threshold', SINGLE['fast.threshold']);
    const disabled = this.#one('fast.disable', SINGLE['fast.disable']);
    if (windowNs === undefined && threshold === undefined && disabled === undefined) {
      return undefined;
    }
    return { disabled: disabled ?? false, windowNs, threshold };
  }

  #onError(): AutoscaleSpec['onError'] {
    const keys = ['on-error.after', 'on-error.replicas'] as const;
    if (!keys.some((key) => Object.hasOwn(this.#settings, key))) return undefined;
    const [after, replicas] = keys.map((key) => this.#required(key, SINGLE[key]) ?? 0);
    return { after: after ?? 0, replicas: replicas ?? 0 };
  }

  #schedule(name: string): AutoscaleSchedule[] {
    const at = (leaf: string) => `schedule.${name}.${leaf}`;
    return [
      {
        cron: this.#required(at('cron'), SCHEDULE.cron) ?? '',
        forNs: this.#required(at('for'), SCHEDULE.for) ?? 0,
        min: this.#required(at('min'), SCHEDULE.min) ?? 0,
        max: this.#one(at('max'), SCHEDULE.max),
        timezone: this.#one(at('timezone'), SCHEDULE.timezone) ?? '',
      },
    ];
  }
}
