// The `Cron` field of a job. It is stored as `cron.*` labels, which clients and managers that do not support the field
// preserve. A returned spec contains only the labels, so a client cannot send back two copies of the schedule that
// disagree.

import { msToNs } from '../../../../shared/docker/units.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  type Codec,
  exact,
  flag,
  maybe,
  text,
  uint32,
  uint64,
} from '../../../../shared/json/codec.ts';
import { CRON_PREFIX, CRON_SCHEDULE_LABEL } from '../../../../shared/labels/names.ts';
import { cronOf, parseCronLabels } from '../../../../shared/model/jobs/cron-labels.ts';
import { isJob } from '../../../../shared/model/jobs/jobs.ts';

/** JSON fields, keyed by label name without the `cron.` prefix. */
const FIELDS = {
  schedule: ['Schedule', text],
  'time-zone': ['TimeZone', text],
  concurrency: ['Concurrency', text],
  'catch-up': ['CatchUp', uint64],
  'keep-completed': ['KeepCompleted', maybe(uint32)],
  'keep-failed': ['KeepFailed', maybe(uint32)],
  suspend: ['Suspend', flag],
} as const;

type Cron = { [K in keyof typeof FIELDS]: ReturnType<(typeof FIELDS)[K][1]['decode']> };
export const cronSettings = exact<Cron>(FIELDS);

/**
 * The `Cron` field of a request. Null removes the schedule. If the field is undefined, the `cron.*` labels determine
 * the schedule.
 */
export type CronField = Cron | null | undefined;

export const cronField: Codec<CronField> = {
  decode: (json, path) => (json === null ? null : maybe(cronSettings).decode(json, path)),
  encode: () => undefined,
};

/**
 * Replaces all `cron.*` labels with the given settings. Throws ShoalError `invalid-argument`, which names the invalid
 * field.
 */
export function withCron(spec: ServiceSpec, cron: CronField): ServiceSpec {
  if (cron === undefined || (cron === null && !isJob(spec))) return spec;
  if (!isJob(spec)) {
    throw new ShoalError(
      'invalid-argument',
      'Cron requires a job: use Mode ReplicatedJob or GlobalJob',
    );
  }
  const others = Object.entries(spec.labels).filter(([key]) => !key.startsWith(CRON_PREFIX));
  return { ...spec, labels: { ...Object.fromEntries(others), ...(cron && labelsOf(cron)) } };
}

/**
 * Returns the effective settings, including defaults, in the format of the `Cron` field. Returns undefined if there is
 * no schedule.
 */
export function cronJson(spec: ServiceSpec): unknown {
  const cron = cronOf(spec);
  if (cron === undefined) return undefined;
  return cronSettings.encode({
    schedule: spec.labels[CRON_SCHEDULE_LABEL] ?? '',
    'time-zone': cron.timezone || 'UTC',
    concurrency: cron.concurrency,
    'catch-up': msToNs(cron.catchUpMs),
    'keep-completed': cron.keepCompleted,
    'keep-failed': cron.keepFailed,
    suspend: cron.suspend,
  });
}

function labelsOf({ schedule, 'catch-up': catchUpNs, ...rest }: Cron): Record<string, string> {
  const labels: Record<string, string> = { [CRON_SCHEDULE_LABEL]: schedule };
  const catchUp = catchUpNs % 1e9 === 0 ? `${catchUpNs / 1e9}s` : `${catchUpNs}ns`;
  for (const [key, value] of Object.entries({ ...rest, 'catch-up': catchUpNs > 0 && catchUp })) {
    // Go clients send "" and false for unset fields.
    if (value || value === 0) labels[`${CRON_PREFIX}${key}`] = String(value);
  }
  const result = parseCronLabels(labels);
  if (result?.ok !== false) return labels;
  throw new ShoalError('invalid-argument', result.errors.map(withFieldName).join('; '));
}

function withFieldName(error: string): string {
  const named = error.replace(
    /^cron\.(\S+)/,
    (_label, key: keyof Cron) => `Cron.${FIELDS[key][0]}`,
  );
  return named.startsWith('Cron.CatchUp') ? `${named}, in nanoseconds` : named;
}
