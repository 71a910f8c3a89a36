import type { MountJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { parseJson } from '../../json/fields.ts';
import { arrayOf, isString, objectWith, optional } from '../../json/shape.ts';
import { BINDS_LABEL } from '../../labels/names.ts';

/**
 * The decision for one source, as stored in a label of each service that mounts it. `source` is relative for a path of
 * the project, so that the decision also applies to a checkout in another directory.
 */
export type BindRecord = Readonly<{
  source: string;
  kind: 'host' | 'shipped' | 'volume';
  /** The path on the nodes, for the kind `host`. */
  path?: string;
  /** The IDs of the nodes that have `path`. Absent if the tasks can run on any node. */
  nodes?: readonly string[];
}>;

const isRecords = arrayOf(
  objectWith({
    source: isString,
    kind: isString,
    path: optional(isString),
    nodes: optional(arrayOf((id) => typeof id === 'string' && /^[a-z0-9]+$/.test(id))),
  }),
);

export const mountsOf = ({ TaskTemplate }: ServiceSpecJson): readonly MountJson[] =>
  TaskTemplate.ContainerSpec?.Mounts ?? [];

/**
 * Returns the decisions of a deployed service. Setting the label needs no hosts permission, so a host path counts only
 * if the service mounts it.
 */
export function recordsOf(spec: ServiceSpecJson): readonly BindRecord[] {
  return recordsInLabels(spec.Labels).filter(
    ({ kind, path }) =>
      kind !== 'host' ||
      mountsOf(spec).some(({ Type, Source }) => Type === 'bind' && Source === path),
  );
}

/** Returns the records as they are stored. Only `recordsOf` is suitable for a decision about access to a path. */
export function recordsInLabels(labels: ServiceSpecJson['Labels']): readonly BindRecord[] {
  const records = parseJson(labels?.[BINDS_LABEL] ?? '');
  return isRecords(records) ? (records as BindRecord[]) : [];
}
