// Finds the copies of volumes and host paths that a release joins or leaves.
import type { ServiceSpec, VolumeLocation } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ServiceCopy } from '../../../shared/gen/shoal/v1/releases.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isHostPath, normalizedPath } from '../../../shared/model/volume/bind-paths.ts';
import { isBoundTo } from '../../../shared/model/volume/copy-records.ts';
import { useNoCopy } from '../../api/control/volumes/copy-choice.ts';
import { meets } from '../../model/nodes/node-state.ts';
import { hostnameOf } from '../../model/volumes/claims.ts';
import { firstCopy, isLoose, nameOf, usersOf } from '../../model/volumes/locations/bindings.ts';
import { currentCopies } from '../../model/volumes/locations/copies.ts';
import { CopyDraft } from '../../model/volumes/locations/records.ts';
import { nodeOfCopy } from '../../model/volumes/locations/volume-set.ts';
import type { ReadView } from '../../store/types.ts';
import type { Entry } from './plan.ts';
import { isEmptyOn, localSources, type StorageStates } from './sources.ts';

/**
 * Returns the copies that the named services have of a volume or a host path, with each service's first copy first. An
 * empty copy is omitted, unless the services would continue with it instead of one that has data.
 */
export function serviceCopies(
  view: ReadView,
  entries: readonly Entry[],
  storage: StorageStates,
  [volume, names]: readonly [string, ReadonlySet<string>],
): ServiceCopy[] {
  const copies = currentCopies(view, volume);
  const used = [...names].flatMap((service) => {
    const bound = copies.filter(({ bindings }) =>
      bindings.some((one) => one.service === service && one.slot > 0),
    );
    const nodeIds = [nodeOfCopy(view, service, volume), ...bound.map(({ nodeId }) => nodeId)];
    return [...new Set(nodeIds)].flatMap((nodeId) => (nodeId ? { service, nodeId } : []));
  });
  const hasData = (nodeId: string) => !isEmptyOn(storage, volume, nodeId);
  if (!used.some(({ nodeId }) => hasData(nodeId))) return [];
  const services = [...names].flatMap((name) => view.byName('service', name) ?? []);
  const prevailing = firstCopy(view, services, copies)?.nodeId;
  return used
    .filter(({ nodeId }) => hasData(nodeId) || nodeId === prevailing)
    .map(({ service, nodeId }) => {
      const own = entries.find(({ name, spec }) => name === service && spec !== undefined);
      // A new service can be a removed one with another name.
      const takers = own ? [own] : entries.filter(({ action }) => action === 'create');
      const copy = copies.find((one) => one.nodeId === nodeId);
      const isExcluded =
        hasData(nodeId) && takers.some(({ spec }) => copy && spec && excludes(view, spec, copy));
      return { service, volume, nodeId, nodeName: hostnameOf(view, nodeId), isExcluded };
    });
}

/**
 * Returns the actions that let a service start without the host paths whose nodes its new constraints exclude. Its tasks
 * would otherwise wait for them. A release gets this far only if the paths are empty, or with `allowDestructive`.
 */
export function leftPathActions(
  view: ReadView,
  before: ServiceSpec | undefined,
  spec: ServiceSpec | undefined,
  { copyId, nowMs }: Readonly<{ copyId: string; nowMs: number }>,
): StoreAction[] {
  if (spec === undefined || (before && sameValue(constraintsOf(before), constraintsOf(spec))))
    return [];
  const draft = new CopyDraft(view, nowMs);
  const left = pathsOf(spec)
    .flatMap((path) => currentCopies(view, path))
    .filter((copy) => isBoundTo(copy, spec.name) && excludes(view, spec, copy));
  for (const copy of left) {
    const isOfOthers = usersOf(view, copy).some(
      ({ service }) =>
        nameOf(service) !== spec.name &&
        service.spec?.labels[STACK_LABEL] !== spec.labels[STACK_LABEL],
    );
    if (isOfOthers) draft.unbind(copy, [spec.name]);
    else useNoCopy(view, draft, { volume: copy.volume, fromNode: copy.nodeId, copyId }, false);
  }
  return draft.actions;
}

/** Reports whether a spec mounts a host path, but does not allow the node that has its data. */
function excludes(view: ReadView, spec: ServiceSpec, copy: VolumeLocation): boolean {
  const node = view.get('node', copy.nodeId);
  if (node === undefined || !pathsOf(spec).includes(copy.volume)) return false;
  return !meets(constraintsOf(spec), node) && !isLoose(view, copy);
}

const constraintsOf = ({ task }: ServiceSpec): string[] => task?.placement?.constraints ?? [];

const pathsOf = (spec: ServiceSpec): string[] => [
  ...new Set(localSources(spec).filter(isHostPath).map(normalizedPath)),
];
