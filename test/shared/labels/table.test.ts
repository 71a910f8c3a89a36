import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { placementErrors, placementOf } from '../../../manager/model/services/placement-labels.ts';
import {
  rebalanceErrors,
  rebalancePolicyOf,
} from '../../../manager/model/services/rebalance-labels.ts';
import * as names from '../../../shared/labels/names.ts';
import { LABELS } from '../../../shared/labels/table.ts';
import { routeErrors, routesOf } from '../../../shared/model/http/routes.ts';
import { parseCronLabels } from '../../../shared/model/jobs/cron-labels.ts';
import { drainDelayMs } from '../../../shared/model/service/drain-delay.ts';
import { partitionError, partitionPolicyOf } from '../../../shared/model/service/partition.ts';
import {
  canaryRulesOf,
  rolloutErrors,
  rolloutOf,
} from '../../../shared/model/service/rollout-labels.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const SOURCES = globSync('{shared,manager,agent,cli,web}/**/*.ts', { cwd: ROOT })
  .filter((file) => !file.startsWith('shared/gen/') && file !== 'shared/labels/names.ts')
  .map((file) => ({ file, text: readFileSync(join(ROOT, file), 'utf8') }));

/** Matches a name in a label namespace, in code, messages and comments. A path or media type does not match. */
const LABEL_LIKE = /(?<![\w./-])(?:(?:io\.)?shoal|com\.docker)\.[a-z](?:[\w.-]*\w)?(?:[.-]\*)?/g;

/** Names in the label namespaces that are not labels. */
const NOT_LABELS = [
  /^com\.docker\.network(\.|$)/, // network driver options
  /^shoal\.v1\b/, // the protobuf package
  /^shoal\.(events|alert)\b/, // CloudEvents types and the default NATS subject
  /^shoal\.config$/, // a containerd extension
  /^shoal\.build\.steps$/, // a field of an image configuration
  /^shoal\.(sock|slice|conf|fish|ts)$/, // files and systemd units
];

function isListed(name: string): boolean {
  if (!name.endsWith('*')) return Object.hasOwn(LABELS, name);
  return Object.keys(LABELS).some((label) => label.startsWith(name.slice(0, -1)));
}

function unlistedIn(text: string): string[] {
  return (text.match(LABEL_LIKE) ?? []).filter(
    (name) => !isListed(name) && !NOT_LABELS.some((other) => other.test(name)),
  );
}

test('the source code mentions only labels that are in the table', (t) => {
  t.deepEqual(
    unlistedIn("labels['shoal.new'], `com.docker.new=1`, shoal.place-*, shoal.partition."),
    ['shoal.new', 'com.docker.new'],
  );
  t.true(SOURCES.length > 100);
  t.deepEqual(
    SOURCES.flatMap(({ file, text }) => unlistedIn(text).map((name) => `${file}: ${name}`)),
    [],
  );
});

test('the source code takes label names from names.ts', (t) => {
  const spelled = SOURCES.flatMap(({ file, text }) =>
    Object.entries(names)
      .filter(([, name]) => text.includes(`'${name}'`))
      .map(([constant]) => `${file}: use ${constant}`),
  );
  t.deepEqual(spelled, []);
});

test('no two constants have the same name as their value', (t) => {
  t.is(new Set(Object.values(names)).size, Object.keys(names).length);
});

/** Returns everything that the parsers of service labels derive from the labels. */
function parsed(given: Readonly<Record<string, string>>) {
  const labels = {
    [names.CRON_SCHEDULE_LABEL]: '@daily',
    [names.REBALANCE_AFTER_LABEL]: '5m',
    [names.PLACE_NEAR_LABEL]: 'db',
    [names.HTTP_HOST_LABEL]: 'a.test',
    ...given,
  };
  const cron = parseCronLabels(labels);
  const errors = [
    ...placementErrors(labels),
    ...rebalanceErrors(labels),
    ...rolloutErrors(labels),
    ...routeErrors(labels),
    ...(cron?.ok === false ? cron.errors : []),
    partitionError(labels) ?? [],
  ].flat();
  const settings = [
    placementOf,
    rebalancePolicyOf,
    rolloutOf,
    routesOf,
    canaryRulesOf,
    partitionPolicyOf,
    drainDelayMs,
  ];
  return { errors, settings: [cron, ...settings.map((read) => read(labels))] };
}

for (const [label, info] of Object.entries(LABELS)) {
  if (info.topic === 'swarm-autoscaler') continue;
  const required = label.startsWith(`${names.UPDATE_CANARY_LABEL}-`)
    ? { [names.HTTP_HOST_LABEL]: 'a.test', [names.CANARY_ANALYSIS_LABEL]: '1m' }
    : {};
  const [, value] = /^`(.*)`$/.exec(info.default ?? '') ?? [];
  if (value !== undefined) {
    test(`${label}=${value} is the same as the default`, (t) => {
      t.deepEqual(parsed({ ...required, [label]: value }), parsed(required));
    });
  }
  const [, min, max] = /from `?(-?\w+)`? to `?(\w+)`?$/.exec(info.format) ?? [];
  if (min !== undefined && max !== undefined && label !== names.PARTITION_LABEL) {
    test(`${label} accepts ${min} to ${max}`, (t) => {
      const errorsOf = (text: string, offset: number) =>
        parsed({ ...required, [label]: text.replace(/-?\d+/, (n) => `${Number(n) + offset}`) })
          .errors.length;
      t.deepEqual(
        [errorsOf(min, -1), errorsOf(min, 0), errorsOf(max, 0), errorsOf(max, 1)],
        [1, 0, 0, 1],
      );
    });
  }
}
