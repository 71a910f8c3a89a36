import { globSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { check, noteText } from '../../../shared/project/compose/check.ts';
import { parseYaml } from '../../../shared/project/compose/io/yaml.ts';
import { isList, isMapping, type Node } from '../../../shared/project/compose/node.ts';
import { COMPOSE } from '../../../shared/project/compose/schema.ts';
import type { Shape } from '../../../shared/project/compose/shape.ts';
import { matches } from '../support/differences.ts';

/** The keys that Shoal does not ignore but that cannot be compared, by reason. They are only in not-compared.yaml. */
const NOT_COMPARED = {
  'Compose does not have the feature': [
    'x-single-node',
    'x-replicate',
    'services.*.x-*',
    'services.*.deploy.x-*',
    'services.*.deploy.resources.reservations.generic_resources',
    'volumes.*.x-*',
    '*.template_driver',
    'secrets.*.driver*',
    'secrets.*.external',
    'configs.*.external',
    'secrets.*.content',
  ],
  'Compose rejects the deprecated form': ['*.external.name'],
  'the hosts have no GPU': ['services.*.gpus', 'services.*.deploy.resources.reservations.devices'],
  'Shoal needs a real shell in the image': [
    'services.*.pre_stop.environment',
    'services.*.pre_stop.working_dir',
  ],
  'the oldest supported Compose predates the key': ['services.*.pre_start*'],
  'a build cache needs a registry': ['services.*.build.cache_*'],
  'the stand-in image cannot show the effect of the build option': [
    ...['additional_contexts', 'dockerfile_inline', 'entitlements', 'extra_hosts', 'network'],
    ...['no_cache_filter', 'platforms', 'privileged', 'secrets', 'shm_size', 'ssh', 'tags'],
    'ulimits',
  ].map((key) => `services.*.build.${key}`),
};

const parse = (path: string) => parseYaml(readFileSync(path, 'utf8'), path);
const here = (path: string) => fileURLToPath(new URL(path, import.meta.url));
const compared = globSync(here('projects/**/*.yaml')).map(parse);
const notCompared = parse(here('not-compared.yaml'));
const keys = keysOf(COMPOSE, '');

test('every key that has an effect is in a project that is compared with dockerd', (t) => {
  const used = new Set(compared.flatMap((file) => usedKeys(file, COMPOSE, '')));
  const exempt = Object.values(NOT_COMPARED).flat();
  const missing = keys.filter(({ path, isIgnored }) => !isIgnored && !used.has(path));
  t.deepEqual(
    missing.map(({ path }) => path).filter((path) => !exempt.some((each) => matches(each, path))),
    [],
  );
  const isNeeded = (pattern: string) => missing.some(({ path }) => matches(pattern, path));
  t.deepEqual(
    exempt.filter((pattern) => !isNeeded(pattern)),
    [],
  );
});

test('every other key is in not-compared.yaml, which is valid', (t) => {
  const used = new Set([...compared, notCompared].flatMap((file) => usedKeys(file, COMPOSE, '')));
  t.deepEqual(
    keys.map(({ path }) => path).filter((path) => !used.has(path)),
    [],
  );
  t.deepEqual(check(notCompared).faults.map(noteText), []);
});

/** Returns the keys of a schema as paths such as `services.*.ports.target`. */
function keysOf(shape: Shape, path: string): { path: string; isIgnored: boolean }[] {
  if (shape.kind === 'by-meaning') return keysOf(shape.compose, path);
  if (shape.kind === 'either') return shape.of.flatMap((each) => keysOf(each, path));
  if (shape.kind === 'list') return keysOf(shape.of, path);
  if (shape.kind === 'map') return keysOf(shape.of, join(path, '*'));
  if (shape.kind !== 'keys') return [];
  return Object.entries(shape.keys).flatMap(([key, value]) => [
    { path: join(path, key), isIgnored: value.kind === 'unapplied' },
    ...keysOf(value, join(path, key)),
  ]);
}

/** Returns the paths of `keysOf` that occur in a file. */
function usedKeys(node: Node, shape: Shape, path: string): string[] {
  const { value } = node;
  if (shape.kind === 'by-meaning') return usedKeys(node, shape.compose, path);
  if (shape.kind === 'either') return shape.of.flatMap((each) => usedKeys(node, each, path));
  if (shape.kind === 'list' && isList(value))
    return value.flatMap((item) => usedKeys(item, shape.of, path));
  if (!isMapping(value)) return [];
  return [...value].flatMap(([key, child]) => {
    if (shape.kind === 'map') return usedKeys(child, shape.of, join(path, '*'));
    const known = shape.kind === 'keys' ? shape.keys[key] : undefined;
    return known ? [join(path, key), ...usedKeys(child, known, join(path, key))] : [];
  });
}

function join(path: string, key: string): string {
  return path === '' ? key : `${path}.${key}`;
}
