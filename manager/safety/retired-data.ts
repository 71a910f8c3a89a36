// Keeps tasks away from the original of a transfer, which lacks the later writes. The scheduler applies this rule, so it holds for every client.
import {
  type DataIdentity,
  type DataPlace,
  type RetiredCopy,
  type Service,
  ServiceSpec,
  type Task,
} from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { isHostPath, isWithin } from '../../shared/model/volume/bind-paths.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import type { LocationView } from '../model/volumes/locations/copies.ts';
import { transferredData } from '../model/volumes/locations/identity.ts';
import { hasVolumeTemplates } from '../model/volumes/locations/slot-volumes.ts';
import { intersects, sourcesOf } from './written-data.ts';

/** A mount of a retired copy, by a spec that does not mount the current one. */
type RetiredMount = Readonly<{ identity: DataIdentity; copy: RetiredCopy }>;

type Place = Pick<DataPlace, 'source'> & Partial<Pick<DataPlace, 'subpath'>>;

/** Returns why the tasks of one spec must not be scheduled. */
export function retiredHoldOf(
  view: LocationView,
  tasks: readonly [Task, ...Task[]],
): Reason | undefined {
  if (transferredData(view).length === 0) return undefined;
  const [{ spec: task, serviceName: name, serviceLabels: labels, jobIteration }] = tasks;
  const spec = { ...ServiceSpec.create(), name, labels, task };
  const slots = (hasVolumeTemplates(task) ? tasks : [tasks[0]]).map(({ slot }) =>
    jobIteration === undefined ? slot : slot - 1,
  );
  const [mount] = retiredMounts(view, spec, slots);
  if (mount === undefined) return undefined;
  const { identity, copy } = mount;
  const node = hostnameOf(view, copy.nodeIds[0] ?? '');
  return { code: 'data-retired', source: copy.source, current: identity.name, node };
}

/** Returns the retired copies on which a spec would run. A spec that also mounts the current copy has chosen both. */
export function retiredMounts(
  view: LocationView,
  spec: ServiceSpec | undefined,
  slots?: number[],
): RetiredMount[] {
  const identities = transferredData(view);
  if (spec === undefined || identities.length === 0) return [];
  const mounted = mountedPaths(spec, slots);
  // An original can have a current copy for each slot, and one of them is enough.
  const chosen = identities
    .filter(({ name }) => mounted.some((path) => isWithin(name, path)))
    .flatMap(({ retired }) => retired.map(pathOf));
  return identities.flatMap((identity) => {
    const isOwner = identity.stack === (spec.labels[STACK_LABEL] ?? '');
    const isHeld = (copy: RetiredCopy) => {
      const retired = pathOf(copy);
      if (chosen.includes(retired)) return false;
      if (copy.services.includes(spec.name)) return mounted.some((one) => intersects(retired, one));
      // The same path on another host can belong to another stack.
      const appliesToAll = !copy.isShared && (isOwner || !isHostPath(copy.source));
      return appliesToAll && mounted.some((one) => isWithin(retired, one));
    };
    return identity.retired.filter(isHeld).map((copy) => ({ identity, copy }));
  });
}

/** Reports whether all of a service's new tasks wait, because its spec mounts this retired copy. */
export function waitsAt(view: LocationView, { spec }: Pick<Service, 'spec'>, source: string) {
  return retiredMounts(view, spec).some(({ copy }) => copy.source === source);
}

/** Returns the identities from which a source is removed, because the operator has chosen it again or has deleted it. */
export function reinstated(view: LocationView, source: string): DataIdentity[] {
  return transferredData(view)
    .filter(({ retired }) => retired.some((copy) => copy.source === source))
    .map((one) => ({ ...one, retired: one.retired.filter((copy) => copy.source !== source) }));
}

/** Reports whether a spec reads or writes a place, a part of it, or a directory around it. */
export function touches(spec: ServiceSpec | undefined, place: Place): boolean {
  return spec !== undefined && mountedPaths(spec).some((path) => intersects(pathOf(place), path));
}

/** Reports whether a spec mounts a volume or a host path, or a directory in it. `slots` defaults to those of the spec. */
export function mountsSource(
  spec: ServiceSpec | undefined,
  source: string,
  slots?: number[],
): boolean {
  return spec !== undefined && mountedPaths(spec, slots).some((path) => isWithin(source, path));
}

/** Returns the mounts of a spec as `VOLUME/SUBPATH` or `/HOST/PATH`. The root of the host contains everything, and is omitted. */
function mountedPaths(spec: ServiceSpec, slots?: number[]): string[] {
  return (spec.task?.container?.mounts ?? [])
    .filter(({ type }) => type !== 'tmpfs')
    .flatMap((mount) =>
      sourcesOf(spec, mount, slots).map((source) =>
        pathOf({ source, subpath: mount.volume?.subpath ?? '' }),
      ),
    )
    .filter((path) => path !== '/');
}

function pathOf({ source, subpath = '' }: Place): string {
  const parts = `${source}/${subpath}`.split('/').filter((part) => part !== '' && part !== '.');
  return `${isHostPath(source) ? '/' : ''}${parts.join('/')}`;
}
