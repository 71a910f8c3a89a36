// Derives the tables and the schema of `x-autoscale` from the autoscaler's keys.
import { COMMON_LEAVES } from '../../../shared/model/autoscale/keys.ts';
import { type SourceKey, sourceByKey } from '../../../shared/model/autoscale/sources.ts';
import { code } from '../page.ts';
import {
  SCALAR_SETTINGS,
  SCHEDULE_SETTINGS,
  type Setting,
  SOURCE_DESCRIPTIONS,
  SOURCE_SETTINGS,
} from './autoscale-keys.ts';
import {
  anyOf,
  described,
  type JsonSchema,
  listOf,
  objectOf,
  SCALAR,
  SCALARS,
} from './json-schema.ts';

/** The loader also accepts keys in camel case and with dots. */
const OTHER_SPELLINGS = '[A-Z.]';
const SOURCE_KINDS = Object.keys(SOURCE_DESCRIPTIONS) as SourceKey[];
const fieldsOf = (kind: SourceKey) => sourceByKey(kind)?.fields ?? {};

/** Returns a setting as it is written below `x-autoscale`, such as `down: {stabilize: 5m}`. */
export function writtenSetting(key: string, example: string): string {
  const [group, leaf] = key.split('.');
  if (leaf === undefined) return `${key}: ${example}`;
  const target = group === 'latency' ? `target: ${SCALAR_SETTINGS.latency[0]}, ` : '';
  return `${group}: {${target}${leaf}: ${example}}`;
}

/** Returns the kind, the description, and the required and optional keys of each external source. */
export function sourceRows(): string[][] {
  return SOURCE_KINDS.map((kind) => {
    const leaves = (isOptional: boolean) =>
      Object.entries(fieldsOf(kind))
        .filter(([, { required }]) => (required !== true) === isOptional)
        .map(([leaf]) => code(leaf))
        .join(', ');
    return [code(kind), SOURCE_DESCRIPTIONS[kind], leaves(false), leaves(true)];
  });
}

function settingSchema(key: string, [example, description]: Setting): JsonSchema {
  if (key.endsWith('policies')) return described(anyOf(SCALAR, listOf({})), description);
  return described(example.startsWith('[') ? SCALARS : SCALAR, description);
}

function schemasOf(settings: readonly (readonly [string, Setting])[]) {
  return Object.fromEntries(settings.map(([key, setting]) => [key, settingSchema(key, setting)]));
}

function scalarSchemas(): Record<string, JsonSchema> {
  const groups = Map.groupBy(Object.entries(SCALAR_SETTINGS), ([key]) => key.split('.')[0] ?? '');
  // Keys that the loader translates, and that have no label of their own.
  const translated: Record<string, object> = {
    latency: { target: SCALAR },
    warmup: { ignore: SCALAR },
  };
  return Object.fromEntries(
    [...groups].map(([group, entries]) => {
      const { '': own = SCALAR, ...inner } = schemasOf(
        entries.map(([key, setting]) => [key.slice(group.length + 1), setting]),
      );
      const leaves = { ...translated[group], ...inner };
      if (Object.keys(leaves).length === 0) return [group, own];
      return [group, { ...own, type: undefined, ...anyOf(SCALAR, objectOf(leaves)) }];
    }),
  );
}

function sourceSchema(kind: SourceKey): JsonSchema {
  const leaves = Object.entries(SOURCE_SETTINGS).filter(
    ([leaf]) => leaf in fieldsOf(kind) || leaf in COMMON_LEAVES,
  );
  const source = objectOf(schemasOf(leaves), OTHER_SPELLINGS);
  // Any other key names one of several sources of this kind.
  return described(
    { ...source, additionalProperties: { type: ['object'] } },
    SOURCE_DESCRIPTIONS[kind],
  );
}

export function autoscaleSchema(): JsonSchema {
  const schedule = objectOf({ name: SCALAR, ...schemasOf(Object.entries(SCHEDULE_SETTINGS)) });
  return objectOf(
    {
      ...scalarSchemas(),
      ...Object.fromEntries(SOURCE_KINDS.map((kind) => [kind, sourceSchema(kind)])),
      schedules: described(listOf(schedule), 'Periods with another minimum or maximum.'),
      metrics: described(listOf({ type: ['object'] }), 'Metrics and sources, one in each entry.'),
    },
    `${OTHER_SPELLINGS}|^schedule$`,
  );
}
