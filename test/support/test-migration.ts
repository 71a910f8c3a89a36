// Migrations that use every part of the mechanism. Labels that start with `new.` stand for fields that
// the previous release lacks.

import { type Config, EventSink, Network, type Secret } from '../../shared/gen/shoal/v1/objects.ts';
import { FORMAT_2 } from '../../shared/migrations/format-2/migration.ts';
import type { Conversion, Migration, Regrouping } from '../../shared/migrations/types.ts';

type Labelled = Config | Secret | Network;

/** Returns the object with the labels set, or removed if their value is undefined. The labels are sorted. */
export function withLabels<T extends Labelled>(
  object: T,
  changed: Readonly<Record<string, string | undefined>>,
): T {
  const all = Object.entries({ ...object.spec?.labels, ...changed });
  const labels = Object.fromEntries(all.filter(([, value]) => value !== undefined).sort());
  return { ...object, spec: { ...object.spec, labels } };
}

/** Renames a field. */
const COUNTS: Conversion<'config'> = {
  table: 'config',
  convert(config) {
    const count = config.spec?.labels['old.count'];
    if (count === undefined) return config;
    return withLabels(config, { 'old.count': undefined, 'new.count': count });
  },
  revert(config) {
    const count = config.spec?.labels['new.count'];
    if (count === undefined) return config;
    return withLabels(config, { 'old.count': count, 'new.count': undefined });
  },
};

/** Derives a field from a whole table and from one other object. */
const SUMMARIES: Conversion<'secret'> = {
  table: 'secret',
  convert(secret, stored) {
    const { config = '', 'new.summary': summary } = secret.spec?.labels ?? {};
    if (summary !== undefined) return secret;
    const count = stored.get('config', config)?.spec?.labels['old.count'] ?? 'none';
    const networks = Array.from(stored.all('network'), ({ id }) => id);
    return withLabels(secret, { 'new.summary': [count, ...networks].join(' ') });
  },
  revert: (secret) => withLabels(secret, { 'new.summary': undefined }),
};

/** Fills in a field that the previous release has, from the other tasks of the service. */
const SEQUENCES: Conversion<'task'> = {
  table: 'task',
  convert(task, stored) {
    if (task.sequence) return task;
    const earlier = [...stored.tasksOfService(task.serviceId)].filter(({ id }) => id <= task.id);
    return { ...task, sequence: earlier.length };
  },
};

export const TEST_MIGRATION: Migration = {
  ...FORMAT_2,
  store: {
    conversions: [COUNTS, SUMMARIES, SEQUENCES],
    create: (stored) =>
      Array.from(stored.all('config'), ({ id, meta }) => ({
        kind: { $case: 'sink', value: EventSink.fromPartial({ id, meta }) },
      })),
  },
};

/** Returns a part of a network, which the previous release stores in the label `parts` of that network. */
export function partOf({ id, meta }: Pick<Network, 'id' | 'meta'>, part: string): Network {
  return Network.fromPartial({ id: `${id}:${part}`, meta });
}

/** Splits objects, and adds one for each task of a service that is named like the group. */
const PARTS: Regrouping<'network', string[]> = {
  table: 'network',
  groupOf: ({ id }) => id.split(':')[0] ?? '',
  isUser: () => true,
  usesOf: ({ spec }, _, tasks) => new Map([[spec?.name ?? '', tasks.map(({ id }) => id).sort()]]),
  expand: ({ name, objects, uses }) => [
    ...objects.flatMap((network) => [
      withLabels(network, { parts: undefined }),
      ...(network.spec?.labels.parts?.split(',') ?? []).map((part) => partOf(network, part)),
    ]),
    ...uses.flat().map((id) => {
      const meta = { version: 1, createdAtMs: 0, updatedAtMs: 0 };
      return partOf({ id: name, meta }, `task-${id}`);
    }),
  ],
  fold({ name, objects }) {
    const parts = objects.flatMap(({ id }) => /:(?!task-)(.+)/.exec(id)?.[1] ?? []).join();
    return objects.flatMap((one) =>
      one.id === name ? withLabels(one, { parts: parts || undefined }) : [],
    );
  },
};

/** Leads to the current format in two steps, which are pending together. */
export const TEST_MIGRATIONS: readonly Migration[] = [
  TEST_MIGRATION,
  { format: 3, store: { conversions: [], regrouping: PARTS } },
];
