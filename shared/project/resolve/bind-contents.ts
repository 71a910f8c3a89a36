// Decides whether the volume of a writable bind keeps the replicas that mount it on one node.

import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { PLACE_COPIES_LABEL } from '../../labels/names.ts';
import { isScratchTarget } from '../../model/volume/classify.ts';
import { sharesOneCopy } from '../../model/volume/copies.ts';
import { bindVolumeName } from '../../model/volume/derived-volumes.ts';
import { canRunOnOneNode, hasOneTask } from '../compose/one-task.ts';
import { absolutePath } from '../compose/paths.ts';
import { type BindFacts, isOfProject } from './bind-decisions.ts';
import { mountsOf } from './bind-records.ts';
import type { BindFiles } from './client.ts';
import type { Shipment } from './shipments.ts';

/**
 * - `data`: the source is missing or has only empty files, so the volume is data from the start.
 * - `unwritten`: all copies have only the project's files.
 * - `unknown`: tasks can have written to the volume.
 */
export type BindContent = 'data' | 'unwritten' | 'unknown';

/** Maps the volumes of a stack's binds to their contents. */
export type BindContents = ReadonlyMap<string, BindContent>;

export function contentOf(
  { source, entries }: Shipment,
  { stack, directory, nodes }: BindFacts,
  files: BindFiles,
): BindContent {
  // An editor without the project's directory has only the name of the deployed files.
  if (files.deployedSecret?.(source) !== undefined) return 'unknown';
  if (!isOfProject({ source }) || !files.exists(absolutePath(directory, source))) return 'data';
  if (entries === undefined) return 'unknown';
  if (entries.every(({ data }) => data.length === 0)) return 'data';
  const volume = bindVolumeName(stack, source);
  const isUnwritten = nodes?.every(({ Sources }) =>
    ['missing', 'present'].includes(Sources[volume] ?? ''),
  );
  return isUnwritten ? 'unwritten' : 'unknown';
}

/**
 * Returns the spec with the label for one copy, if its replicas write to a bind that is data from the start. The managers
 * would learn that only from a node's first report, after they have placed the replicas. A deployed service that can have
 * several copies with data does not get the label, because the label joins them.
 */
export function withOneCopy(
  spec: ServiceSpecJson,
  live: ServiceSpecJson | undefined,
  contents: BindContents,
): ServiceSpecJson {
  if (PLACE_COPIES_LABEL in (spec.Labels ?? {}) || !canRunOnOneNode(spec)) return spec;
  const written = mountsOf(spec)
    .filter(({ ReadOnly, Target = '' }) => !ReadOnly && !isScratchTarget(Target))
    .map(({ Source = '' }) => contents.get(Source));
  const canHaveCopies = (deployed: ServiceSpecJson) =>
    (!hasOneTask(deployed) || deployed.Mode.Replicated?.Replicas === 0) &&
    mountsOf(deployed).some(
      ({ Source = '', ReadOnly }) =>
        !ReadOnly &&
        Source !== '' &&
        !Source.includes('{{') &&
        contents.get(Source) !== 'unwritten',
    );
  const isLabeled = sharesOneCopy(live?.Labels)
    ? written.includes('data') || written.includes('unknown')
    : written.includes('data') && !hasOneTask(spec) && !(live && canHaveCopies(live));
  return isLabeled ? { ...spec, Labels: { ...spec.Labels, [PLACE_COPIES_LABEL]: 'one' } } : spec;
}
