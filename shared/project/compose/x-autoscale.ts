import { AUTOSCALE_PREFIX } from '../../labels/names.ts';
import { isSource } from '../../model/autoscale/keys.ts';
import { isTree, type Tree } from './reader.ts';

/** The extension key of a Compose service or its `deploy` section. It holds the `autoscale.*` settings as a tree. */
const KEY = 'x-autoscale';

/**
 * Flattens the tree to dotted keys, so that `{down: {stabilize: 5m}}` sets `down.stabilize`. Throws an Error that names
 * the invalid path.
 */
export function settingsOfTree(tree: unknown): Record<string, string> {
  const settings: Record<string, string> = {};
  const put = (key: string, value: string, path: string) => {
    if (Object.hasOwn(settings, key))
      throw new Error(`${path}: ${key} is specified more than once`);
    settings[key] = value;
  };
  for (const [name, value] of entriesOf(tree, KEY)) {
    const key = kebab(name);
    const path = `${KEY}.${name}`;
    switch (key) {
      case 'metrics':
        listOf(value, path).forEach((metric, index) => {
          putMetric(put, metric, index, `${path}[${index}]`);
        });
        break;
      case 'schedules':
        listOf(value, path).forEach((schedule, index) => {
          putSchedule(put, schedule, index, `${path}[${index}]`);
        });
        break;
      case 'on-error':
        // `on-error: hold` is the default and needs no setting.
        if (value !== 'hold') putLeaves(put, key, value, path);
        break;
      case 'latency':
        putLatency(put, value, path);
        break;
      case 'warmup':
        putLeaves(put, key, isTree(value) ? { '': value.ignore } : value, path);
        break;
      default:
        putLeaves(put, key, value, path);
    }
  }
  return settings;
}

/** Returns the autoscaling labels for each service of a Compose file that has `x-autoscale`. */
export function labelsOfCompose(file: unknown): Record<string, Record<string, string>> {
  const services = isTree(file) ? file.services : undefined;
  const found: Record<string, Record<string, string>> = {};
  for (const [name, service] of entriesOf(services, 'services')) {
    if (!isTree(service)) continue;
    const deploy = isTree(service.deploy) ? service.deploy : {};
    const tree = service[KEY] ?? deploy[KEY];
    if (tree === undefined) continue;
    found[name] = Object.fromEntries(
      Object.entries(settingsOfTree(tree)).map(([key, value]) => [
        `${AUTOSCALE_PREFIX}${key}`,
        value,
      ]),
    );
  }
  return found;
}

type Put = (key: string, value: string, path: string) => void;

/** The settings of a source that accept a list. */
const LISTS = ['queues', 'keys'];
const TARGETS = ['target', 'cores', 'per-replica', 'average'];

function putMetric(put: Put, metric: unknown, index: number, path: string): void {
  const [only, ...more] = entriesOf(metric, path).filter(([key]) => key !== 'name');
  if (only === undefined || more.length > 0)
    throw new Error(`${path} must specify exactly one metric type`);
  const [kindName, value] = only;
  const kind = kebab(kindName);
  if (kind === 'schedule') putSchedule(put, value, index, path);
  else if (kind === 'latency') putLatency(put, value, path);
  else if (isTree(value)) putTarget(put, kind, value, isTree(metric) ? metric.name : '', path);
  else put(kind, leaf(value, path), path);
}

function putTarget(put: Put, kind: string, value: Tree, named: unknown, path: string): void {
  const { name = named, auth, ...own } = value;
  const leaves = { ...own, ...(isTree(auth) ? auth : {}) };
  const [first, ...rest] = Object.entries(leaves);
  if (!isSource(kind) && first && rest.length === 0 && TARGETS.includes(kebab(first[0]))) {
    put(kind, leaf(first[1], path), path);
    return;
  }
  const of = name === undefined ? '' : leaf(name, path);
  putLeaves(put, of === '' ? kind : `${kind}.${of}`, leaves, path);
}

/** Accepts `200ms` and `{target: 200ms, percentile: p99}`. */
function putLatency(put: Put, latency: unknown, path: string): void {
  const { target, ...rest }: Tree = isTree(latency) ? latency : { target: latency };
  put('latency', leaf(target, isTree(latency) ? `${path}.target` : path), path);
  putLeaves(put, 'latency', rest, path);
}

function putSchedule(put: Put, schedule: unknown, index: number, path: string): void {
  const { name = String(index + 1), ...leaves } = Object.fromEntries(entriesOf(schedule, path));
  putLeaves(put, `schedule.${leaf(name, path)}`, leaves, path);
}

function putLeaves(put: Put, key: string, value: unknown, path: string): void {
  const setting = kebab(key.split('.').at(-1) ?? '');
  if (LISTS.includes(setting) && Array.isArray(value)) {
    const names = value.map((name) => leaf(name, path));
    if (names.some((name) => name.includes(',')))
      throw new Error(`${path}: a name cannot contain a comma`);
    put(key, names.join(','), path);
    return;
  }
  if (setting === 'policies' && Array.isArray(value)) {
    put(key, value.map((policy) => policyText(policy, path)).join(','), path);
    return;
  }
  if (!isTree(value)) {
    put(key, leaf(value, path), path);
    return;
  }
  for (const [name, inner] of Object.entries(value)) {
    putLeaves(put, name === '' ? key : `${key}.${kebab(name)}`, inner, `${path}.${name}`);
  }
}

/**
 * Converts a scaling policy, such as `{add: 4, per: 15s}` or `{percent: 100, per: 15s}`, to label syntax. A string is
 * returned unchanged.
 */
function policyText(policy: unknown, path: string): string {
  if (!isTree(policy)) return leaf(policy, path);
  const { per, percent, add, remove, tasks } = policy;
  const count = add ?? remove ?? tasks;
  if (per === undefined || (percent === undefined) === (count === undefined)) {
    throw new Error(`${path}: a policy must be {add: 4, per: 15s} or {percent: 100, per: 15s}`);
  }
  const maxChange =
    percent === undefined ? leaf(count, path) : leaf(percent, path).replace(/%?$/, '%');
  return `${maxChange}/${leaf(per, path)}`;
}

function leaf(value: unknown, path: string): string {
  if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean') {
    return String(value);
  }
  throw new Error(`${path} must be a string or a number`);
}

function entriesOf(value: unknown, path: string): [string, unknown][] {
  if (!isTree(value)) throw new Error(`${path} must be a mapping`);
  return Object.entries(value);
}

function listOf(value: unknown, path: string): readonly unknown[] {
  if (!Array.isArray(value)) throw new Error(`${path} must be a list`);
  return value;
}

const kebab = (name: string) =>
  name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`).replaceAll('_', '-');
