// Finds the retired copies that were deleted. Their names are free again, because no task can start on outdated data there.
import type {
  DataIdentity,
  RetiredCopy,
  ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { CopyState } from '../../../shared/gen/shoal/v1/objects.ts';
import { isHostPath } from '../../../shared/model/volume/bind-paths.ts';
import { transferredData } from '../../model/volumes/locations/identity.ts';
import { retiredMounts, waitsAt } from '../../safety/retired-data.ts';
import type { ReadView } from '../../store/types.ts';
import { askNodes, type FoundSources, type SourceDeps } from './sources.ts';

/**
 * Returns the retired volumes and host paths that `specs` mount, and that no node has any more. Call this function before
 * taking the control API's lock, because a node can be slow.
 */
export async function deletedCopies(
  deps: SourceDeps,
  specs: readonly (ServiceSpec | undefined)[],
  signal?: AbortSignal,
): Promise<ReadonlySet<string>> {
  const { store } = deps;
  const mounts = specs.flatMap((spec) => retiredMounts(store, spec));
  const names = mounts.flatMap(({ copy, identity }) => [copy.source, identity.name]);
  const found = await askNodes(deps, [...new Set(names)], signal);
  if (found.size === 0) return new Set();
  const isFree = (identity: DataIdentity, copy: RetiredCopy) => {
    const isDeleted = (source: string) => isMissing(store, found, source, copy.nodeIds);
    return isDeleted(copy.source) && (!hasWaitingWriter(store, copy) || isDeleted(identity.name));
  };
  // Several identities can have the same original, such as those of the slots of a service.
  const isFreeInAll = (source: string) =>
    transferredData(store).every((identity) =>
      identity.retired.every((copy) => copy.source !== source || isFree(identity, copy)),
    );
  return new Set([...new Set(mounts.map(({ copy }) => copy.source))].filter(isFreeInAll));
}

/** Reports whether all nodes that can have a source have reported it as missing. A node that has left the cluster has no data. */
function isMissing(
  view: ReadView,
  found: FoundSources,
  source: string,
  nodeIds: readonly string[],
): boolean {
  if (view.byName('volume', source) !== undefined) return false;
  const recorded = view
    .byKey('location', 'name', source)
    .filter(({ state }) => state !== CopyState.ABANDONED)
    .map(({ nodeId }) => nodeId);
  // The same path on another host is unrelated, but a volume there can be an even earlier copy.
  const others = [...found].flatMap(([id, states]) =>
    !isHostPath(source) && source in states ? id : [],
  );
  return [...nodeIds, ...recorded, ...others]
    .filter((id) => view.get('node', id) !== undefined)
    .every((id) => found.get(id)?.[source] === 'missing');
}

/** Reports whether a service that has written the data still waits at its original. That service would start empty. */
function hasWaitingWriter(view: ReadView, { services, source, retiredAtMs }: RetiredCopy): boolean {
  return services
    .flatMap((name) => view.byName('service', name) ?? [])
    .some((one) => (one.meta?.createdAtMs ?? 0) <= retiredAtMs && waitsAt(view, one, source));
}
