// The order of several lists in a task spec has no effect, and the docker CLI changes it in `service update`. That CLI sorts
// the mounts and the ulimits in every update. The order of arguments, host entries, DNS settings and networks has an effect.

import type { ContainerSpecJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { ContainerSpec, Placement, TaskSpec } from '../../gen/shoal/v1/objects.ts';
import { sameValue } from '../equal.ts';
import { sortedBy } from './sorted-by.ts';

type KeyOf<List> =
  NonNullable<List> extends readonly (infer Item)[] ? (item: Item) => string | undefined : never;
/** The name of a list in an object, and the key of its items. The order of items with the same key has an effect. */
type ListOf<T> = { [K in keyof T]-?: Readonly<{ name: K; keyOf: KeyOf<T[K]> }> }[keyof T];

type UnorderedList<Stored, Json> = Readonly<{
  stored: ListOf<Stored>;
  json: ListOf<Json>;
  /** The order of `docker stack deploy`, if that command sorts the list. */
  docker?: ListOf<Json>;
}>;

type PlacementJson = NonNullable<ServiceSpecJson['TaskTemplate']['Placement']>;

const variableName = (entry: string): string | undefined => entry.split('=', 1)[0];

const OF_PLACEMENT: readonly UnorderedList<Placement, PlacementJson>[] = [
  { stored: { name: 'constraints', keyOf: String }, json: { name: 'Constraints', keyOf: String } },
];

const OF_CONTAINER: readonly UnorderedList<ContainerSpec, ContainerSpecJson>[] = [
  {
    stored: { name: 'mounts', keyOf: ({ target }) => target },
    json: { name: 'Mounts', keyOf: ({ Target }) => Target },
  },
  { stored: { name: 'groups', keyOf: String }, json: { name: 'Groups', keyOf: String } },
  {
    stored: { name: 'env', keyOf: variableName },
    json: { name: 'Env', keyOf: variableName },
    docker: { name: 'Env', keyOf: String },
  },
  {
    stored: { name: 'capabilityAdd', keyOf: String },
    json: { name: 'CapabilityAdd', keyOf: String },
    docker: { name: 'CapabilityAdd', keyOf: String },
  },
  {
    stored: { name: 'capabilityDrop', keyOf: String },
    json: { name: 'CapabilityDrop', keyOf: String },
    docker: { name: 'CapabilityDrop', keyOf: String },
  },
  {
    stored: { name: 'ulimits', keyOf: ({ name }) => name },
    json: { name: 'Ulimits', keyOf: ({ Name }) => Name },
    docker: { name: 'Ulimits', keyOf: ({ Name }) => Name },
  },
  {
    stored: { name: 'secrets', keyOf: ({ file }) => file?.name },
    json: { name: 'Secrets', keyOf: ({ File }) => File?.Name },
    docker: { name: 'Secrets', keyOf: ({ SecretName }) => SecretName },
  },
  {
    stored: { name: 'configs', keyOf: ({ file }) => file?.name },
    json: { name: 'Configs', keyOf: ({ File }) => File?.Name },
    docker: { name: 'Configs', keyOf: ({ ConfigName }) => ConfigName },
  },
];

/** Returns a task spec for comparisons, in which the lists whose order has no effect are sorted. */
export function withSortedLists(task: TaskSpec): TaskSpec {
  const { container, placement } = task;
  return {
    ...task,
    placement:
      placement &&
      sorted(
        placement,
        OF_PLACEMENT.map(({ stored }) => stored),
      ),
    container:
      container &&
      sorted(
        container,
        OF_CONTAINER.map(({ stored }) => stored),
      ),
  };
}

/** Sorts the lists that `docker stack deploy` sorts, so that both clients produce the same spec. */
export function inDockerOrder<T extends ContainerSpecJson>(container: T): T {
  const lists = OF_CONTAINER.flatMap(({ docker }) => docker ?? []);
  return { ...container, ...sorted<ContainerSpecJson>(container, lists) };
}

/** Returns `spec` with the lists of `earlier` where only their order differs. */
export function withOrderOf(earlier: ServiceSpecJson, spec: ServiceSpecJson): ServiceSpecJson {
  const { ContainerSpec: container, Placement: placement } = spec.TaskTemplate;
  const { ContainerSpec: oldContainer = {}, Placement: oldPlacement = {} } = earlier.TaskTemplate;
  return {
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      ...(container && { ContainerSpec: keptOrder(oldContainer, container, OF_CONTAINER) }),
      ...(placement && { Placement: keptOrder(oldPlacement, placement, OF_PLACEMENT) }),
    },
  };
}

function keptOrder<T extends object>(
  earlier: T,
  part: T,
  table: readonly Readonly<{ json: ListOf<T> }>[],
): T {
  const lists = table.map(({ json }) => json);
  const [before, after] = [sorted(earlier, lists), sorted(part, lists)];
  const kept = { ...part };
  for (const { name } of lists)
    if (part[name] !== undefined && sameValue(before[name], after[name]))
      kept[name] = earlier[name];
  return kept;
}

function sorted<T extends object>(part: T, lists: readonly ListOf<T>[]): T {
  const copy = { ...part };
  for (const { name, keyOf } of lists) {
    const list = part[name];
    if (Array.isArray(list)) Object.assign(copy, { [name]: sortedBy(list, keyOf) });
  }
  return copy;
}
