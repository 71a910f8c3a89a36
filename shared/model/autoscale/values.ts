import { formatCompactDuration, parseLabelDuration } from '../../docker/duration.ts';
import { formatExactSize, parseLabelSize } from '../../docker/size.ts';
import { msToNs } from '../../docker/units.ts';

/** The same as the generated type. The dashboard's type check includes this file, and cannot include generated code. */
type ScalingPolicy = {
  change: { $case: 'tasks'; value: number } | { $case: 'share'; value: number } | undefined;
  periodNs: number;
};

/** The parser and formatter for one type of setting value. `write(read(text))` is equivalent to `text`. */
export type ValueCodec<T> = Readonly<{
  /** Returns undefined if the text is invalid. */
  read(text: string): T | undefined;
  write(value: T): string;
  /** A description of the format with an example, for `expected ...` in error messages. */
  expected: string;
}>;

const NUMBER = /^\d+(\.\d+)?(e[+-]?\d+)?$/i;

function numberIn(text: string | undefined): number | undefined {
  if (text === undefined || !NUMBER.test(text)) return undefined;
  const value = Number(text);
  return Number.isFinite(value) ? value : undefined;
}

export const word = (...allowed: readonly string[]): ValueCodec<string> => ({
  read: (text) => (allowed.includes(text) ? text : undefined),
  write: (value) => value,
  expected: `one of ${allowed.join(', ')}`,
});

export const anyText = (expected: string): ValueCodec<string> => ({
  read: (text) => (text.trim() === '' ? undefined : text),
  write: (value) => value,
  expected,
});

export const flag: ValueCodec<boolean> = {
  read: (text) => (text === 'true' ? true : text === 'false' ? false : undefined),
  write: String,
  expected: 'true or false',
};

export const count: ValueCodec<number> = {
  read(text) {
    const value = /^\d+$/.test(text) ? Number(text) : undefined;
    return Number.isSafeInteger(value) ? value : undefined;
  },
  write: String,
  expected: 'a whole number, like 3',
};

export const amount: ValueCodec<number> = {
  read: numberIn,
  write: String,
  expected: 'a number, like 5',
};

/** A Go duration, parsed to nanoseconds. */
export const duration: ValueCodec<number> = {
  read(text) {
    const lengthMs = text === '0' ? 0 : parseLabelDuration(text);
    const lengthNs = lengthMs === undefined ? undefined : msToNs(lengthMs);
    return Number.isSafeInteger(lengthNs) ? lengthNs : undefined;
  },
  write: formatCompactDuration,
  expected: 'a duration, like 30s or 5m',
};

/** Removes floating-point noise. For example, 0.07 * 100 is 7.000000000000001. */
const rounded = (value: number) => Number(value.toPrecision(15));

/** A percentage, parsed to a fraction. `70%` is 0.7. */
export const percent: ValueCodec<number> = {
  read(text) {
    const value = text.endsWith('%') ? numberIn(text.slice(0, -1)) : undefined;
    return value === undefined ? undefined : rounded(value / 100);
  },
  write: (share) => `${rounded(share * 100)}%`,
  expected: 'a percentage, like 70%',
};

/** A fraction, written as `10%` or `0.1`. */
export const share: ValueCodec<number> = {
  read: (text) => percent.read(text) ?? numberIn(text),
  write: percent.write,
  expected: 'a percentage, like 10%',
};

/** A percentile, written as `p95`, `95%` or `95`, and parsed to a fraction. */
export const percentile: ValueCodec<number> = {
  read: (text) => percent.read(text) ?? percent.read(`${text.replace(/^p/, '')}%`),
  write: (fraction) => `p${rounded(fraction * 100)}`,
  expected: 'a percentile, like p99',
};

/** A size in bytes. As in Docker, `m`, `MB` and `MiB` are equivalent. */
const size: ValueCodec<number> = {
  read: parseLabelSize,
  write: (bytes) => formatExactSize(bytes),
  expected: 'a size, like 512MiB',
};

/** A throughput, parsed to bytes per second. */
export const throughput: ValueCodec<number> = {
  read: (text) => size.read(text.replace(/\/s$/, '')),
  write: (bytes) => `${size.write(bytes)}/s`,
  expected: 'a rate, like 10MiB/s',
};

const PER_SECONDS: Readonly<Record<string, number>> = { '': 1, s: 1, m: 60, min: 60, h: 3600 };

/** An event rate, parsed to events per second. */
export const rate: ValueCodec<number> = {
  read(text) {
    const match = /^([^/]+?)(?:\/(s|m|min|h))?$/.exec(text);
    const value = numberIn(match?.[1]);
    return value === undefined ? undefined : value / (PER_SECONDS[match?.[2] ?? ''] ?? 1);
  },
  write: (perSecond) => `${perSecond}/s`,
  expected: 'a rate, like 200/s',
};

type Target = Readonly<{ utilization: number } | { average: number }>;

/**
 * A bare number of cores at or above this value is rejected, because it is more likely a percentage that lacks its `%`.
 */
const BARE_CORES_BELOW = 10;

const cores: ValueCodec<number> = {
  read(text) {
    const match = /^([^a-z]*)(cores?|m|)$/i.exec(text);
    const value = numberIn(match?.[1]?.trimEnd());
    const unit = (match?.[2] ?? '').toLowerCase();
    if (value === undefined) return undefined;
    if (unit === 'm') return value / 1000;
    return unit === '' && value >= BARE_CORES_BELOW ? undefined : value;
  },
  write: (value) => `${value} cores`,
  expected: 'cores, like 0.5 (10 or more need the unit: 12 cores)',
};

function shareOr(absolute: ValueCodec<number>): ValueCodec<Target> {
  return {
    read(text) {
      const utilization = percent.read(text);
      if (utilization !== undefined) return { utilization };
      const average = absolute.read(text);
      return average === undefined ? undefined : { average };
    },
    write: (target) =>
      'utilization' in target ? percent.write(target.utilization) : absolute.write(target.average),
    expected: `a percentage of the task's reservation, like 70%, or ${absolute.expected}`,
  };
}

export const cpuTarget = shareOr(cores);
export const memoryTarget = shareOr(size);

/**
 * Scaling policies such as `4/15s,100%/15s`. Each limits the change per period, in tasks or as a percentage of the
 * replica count.
 */
export const policies: ValueCodec<ScalingPolicy[]> = {
  read(text) {
    const read = text.split(',').map((part) => policy(part.trim()));
    return read.every((one) => one !== undefined) ? read : undefined;
  },
  write: (given) =>
    given
      .map(({ change, periodNs }) => {
        const maxChange =
          change?.$case === 'share' ? percent.write(change.value) : String(change?.value ?? 0);
        return `${maxChange}/${duration.write(periodNs)}`;
      })
      .join(','),
  expected: 'policies, like 4/15s,100%/15s',
};

function policy(text: string): ScalingPolicy | undefined {
  const [maxChange = '', period = '', ...rest] = text.split('/');
  const periodNs = duration.read(period);
  if (periodNs === undefined || rest.length > 0) return undefined;
  const tasks = count.read(maxChange);
  if (tasks !== undefined) return { change: { $case: 'tasks', value: tasks }, periodNs };
  const part = percent.read(maxChange);
  return part === undefined ? undefined : { change: { $case: 'share', value: part }, periodNs };
}
