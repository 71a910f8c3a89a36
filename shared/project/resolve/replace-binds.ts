// Replaces the binds of a stack's services according to the decisions of `bind-decisions.ts`.

import type {
  FileReferenceJson,
  MountJson,
  ServiceSpecJson,
} from '../../docker/api/service-spec.ts';
import { ShoalError } from '../../errors.ts';
import { BINDS_LABEL, STACK_LABEL } from '../../labels/names.ts';
import { inDockerOrder } from '../../model/service/list-order.ts';
import { below, isWithin } from '../../model/volume/bind-paths.ts';
import { bindVolumeName } from '../../model/volume/derived-volumes.ts';
import { CONTENT_PATH } from '../../shipped/archive.ts';
import { absolutePath } from '../compose/paths.ts';
import { type BindDecision, isOfProject } from './bind-decisions.ts';
import { type BindRecord, mountsOf } from './bind-records.ts';

export type BindReplacements = Readonly<{
  stack: string;
  directory: string;
  /** Returns the absolute source path and the decision of a mount, or undefined if the mount stays as it is. */
  decisionOf: (mount: MountJson) => Readonly<{ path: string; decision: BindDecision }> | undefined;
  /** The decisions of the kind `volume`. */
  volumes: readonly BindDecision[];
  /** Returns the name of the secret that holds the files of a source. */
  secretOf: (source: string) => string;
}>;

/** Returns the volumes whose sources are strictly below the source at `path`, which are mounted on top of it. */
export function volumesBelow(
  { directory, volumes }: Pick<BindReplacements, 'directory' | 'volumes'>,
  path: string,
  outer: BindRecord,
) {
  return volumes
    .filter((decision) => isOfProject(decision) === isOfProject(outer))
    .map((decision) => ({ decision, path: absolutePath(directory, decision.source) }))
    .filter((inner) => inner.path !== path && isWithin(path, inner.path));
}

/** Returns the spec with its binds replaced, its decisions recorded, and a constraint for its host paths. */
export function withBinds(spec: ServiceSpecJson, replacements: BindReplacements): ServiceSpecJson {
  const { stack, directory, decisionOf, secretOf } = replacements;
  const used = new Map<string, BindRecord>();
  const secrets: FileReferenceJson[] = [];
  const taken = new Set(mountsOf(spec).map(({ Target = '' }) => absolutePath('/', Target)));
  const replaced = (mount: MountJson, path: string, decision: BindDecision): MountJson[] => {
    const { creates, ...record } = decision;
    const { Target = '', ReadOnly, BindOptions } = mount;
    used.set(record.source, record);
    if (decision.kind === 'host') {
      const options = creates && { BindOptions: { ...BindOptions, CreateMountpoint: true } };
      return [{ ...mount, Source: decision.path ?? path, ...options }];
    }
    const File = { Name: Target, UID: '0', GID: '0', Mode: 0o444 };
    secrets.push({ SecretName: secretOf(decision.source), File });
    if (decision.kind === 'shipped') return [];
    const inside = below(absolutePath(directory, decision.source), path);
    const Subpath = inside === '' ? CONTENT_PATH : `${CONTENT_PATH}/${inside}`;
    const VolumeOptions = { Subpath, Labels: { [STACK_LABEL]: stack } };
    const Source = bindVolumeName(stack, decision.source);
    return [{ Type: 'volume', Source, Target, ...(ReadOnly && { ReadOnly }), VolumeOptions }];
  };
  const mounts = mountsOf(spec).flatMap((mount) => {
    const found = decisionOf(mount);
    if (found === undefined) return [mount];
    const own = replaced(mount, found.path, found.decision);
    if (found.decision.kind === 'host') return own;
    const inner = volumesBelow(replacements, found.path, found.decision).flatMap(
      ({ path, decision }) => {
        const base = absolutePath('/', mount.Target ?? '');
        const Target = absolutePath(base, below(found.path, path));
        // Another mount of the service hides this part of the directory.
        if ([...taken].some((at) => at.length > base.length && isWithin(at, Target))) return [];
        return replaced({ ...mount, Target }, path, decision);
      },
    );
    return [...own, ...inner];
  });
  if (used.size === 0) return spec;

  const records = [...used.values()];
  const { Mounts: _, ...container } = spec.TaskTemplate.ContainerSpec ?? {};
  const ContainerSpec = inDockerOrder({
    ...container,
    ...(mounts.length > 0 && { Mounts: mounts }),
    ...(secrets.length > 0 && { Secrets: [...(container.Secrets ?? []), ...secrets] }),
  });
  // The mount is sufficient as the record of a path that all nodes have.
  const stored = records.filter(({ kind, nodes }) => kind !== 'host' || nodes !== undefined);
  const Labels = {
    ...spec.Labels,
    ...(stored.length > 0 && { [BINDS_LABEL]: JSON.stringify(stored) }),
  };
  const next = { ...spec, Labels, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } };
  return withConstraints(next, nodeConstraints(spec.Name, records));
}

function nodeConstraints(service: string, records: readonly BindRecord[]): string[] {
  const limited = records.filter(({ nodes }) => nodes !== undefined);
  const ids = limited[0]?.nodes?.filter((id) => limited.every(({ nodes }) => nodes?.includes(id)));
  if (ids === undefined) return [];
  if (ids.length > 0) return [`node.id==${ids.join('|')}`];
  throw new ShoalError(
    'invalid-argument',
    `service ${service} cannot run, because no node has all of its bind sources: ${limited.map(({ path }) => path).join(', ')}`,
  );
}

export const constraintsOf = ({ TaskTemplate }: ServiceSpecJson): readonly string[] =>
  TaskTemplate.Placement?.Constraints ?? [];

/** Returns the spec with the constraints added that it does not have yet. */
export function withConstraints(spec: ServiceSpecJson, added: readonly string[]): ServiceSpecJson {
  const own = constraintsOf(spec);
  const missing = [...new Set(added)].filter((constraint) => !own.includes(constraint));
  if (missing.length === 0) return spec;
  const Placement = { ...spec.TaskTemplate.Placement, Constraints: [...own, ...missing] };
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, Placement } };
}
