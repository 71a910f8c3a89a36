// The volumes and host directories that a spec or a task writes to.
import { type Mount, Service, ServiceSpec, type Task } from '../../shared/gen/shoal/v1/objects.ts';
import { runsSeveralTasks } from '../../shared/model/service/several-tasks.ts';
import { isWithin } from '../../shared/model/volume/bind-paths.ts';
import { isDataPath } from '../../shared/model/volume/classify.ts';
import { expandedName } from '../../shared/model/volume/expanded-name.ts';
import { isWritable } from '../../shared/model/volume/shared-mounts.ts';
import { slotCount } from '../model/volumes/locations/slot-volumes.ts';

/** A volume or a directory of a host, as `volume NAME[/SUBPATH]` or `path /DIRECTORY`. */
export type Data = string;

/** Data that a task writes, with its mount, the mount's expanded source, and the labels of the task's service. */
export type Write = Readonly<{
  data: Data;
  source: string;
  mount: Mount;
  labels: Readonly<Record<string, string>>;
}>;

/** The fields of a task that determine what it writes. */
export type Writer = Pick<Task, 'spec' | 'serviceName' | 'serviceLabels' | 'slot' | 'jobIteration'>;

const writtenBySpec = new WeakMap<ServiceSpec, readonly Write[]>();

/** Returns the writes of all slots of a spec. */
export function writesOf(spec: ServiceSpec | undefined): readonly Write[] {
  if (spec === undefined) return [];
  const known = writtenBySpec.get(spec);
  if (known !== undefined) return known;
  const mounts = (spec.task?.container?.mounts ?? []).filter(isWritable);
  const writes = mounts.flatMap((mount) => writesOfMount(spec, mount));
  writtenBySpec.set(spec, writes);
  return writes;
}

/** Returns the writes that all slots of a spec have in common, if it runs several at once. */
export function commonWrites(spec: ServiceSpec | undefined): Write[] {
  if (spec === undefined || !runsSeveralTasks(spec)) return [];
  const first = writesOf({ ...spec, mode: undefined });
  return first.filter(({ mount }) => sourcesOf(spec, mount, [1, 2]).length === 1);
}

export function dataOf(spec: ServiceSpec | undefined): readonly Data[] {
  return writesOf(spec).map(({ data }) => data);
}

export function writesOfTask(task: Writer): Write[] {
  const mounts = (task.spec?.container?.mounts ?? []).filter(isWritable);
  if (mounts.length === 0) return [];
  const { spec, slot } = originOf(task);
  return mounts.flatMap((mount) => writesOfMount(spec, mount, [slot]));
}

/** Returns the named volumes of a task, including those that it only reads. */
export function volumesOfTask(task: Writer): string[] {
  const { spec, slot } = originOf(task);
  return (task.spec?.container?.mounts ?? []).flatMap((mount) =>
    mount.type === 'volume' ? sourcesOf(spec, mount, [slot]) : [],
  );
}

/** Returns the spec and the slot with which the templates in a task's mounts are expanded. */
function originOf(task: Writer): Readonly<{ spec: ServiceSpec; slot: number }> {
  const spec = { ...ServiceSpec.create(), name: task.serviceName, labels: task.serviceLabels };
  return { spec, slot: task.jobIteration === undefined ? task.slot : Math.max(0, task.slot - 1) };
}

/** Returns the sources that a mount has in the given slots. A source that no later task would mount is omitted. */
export function sourcesOf(spec: ServiceSpec, { source }: Mount, slots = slotsOf(spec)): string[] {
  if (!source.includes('{{')) return source === '' ? [] : [source];
  if (/\.Task\.(ID|Name)/.test(source)) return [];
  // The name replaces the id, which a new service does not have yet.
  const service = { ...Service.create(), id: spec.name, spec };
  const perNode = source.replace(/\{\{\s*\.Service\.(Name|ID)\s*\}\}/g, () => spec.name);
  return [...new Set(slots.map((slot) => expandedName(service, source, slot) ?? perNode))];
}

/** Returns the named volumes of all slots of a spec, including those that it only reads. */
export function volumesOf(
  spec: ServiceSpec | undefined,
  test?: (mount: Mount) => boolean,
): string[] {
  return (spec?.task?.container?.mounts ?? []).flatMap((mount) =>
    spec && mount.type === 'volume' && (test?.(mount) ?? true) ? sourcesOf(spec, mount) : [],
  );
}

function writesOfMount(spec: ServiceSpec, mount: Mount, slots?: number[]): Write[] {
  const { labels } = spec;
  return sourcesOf(spec, mount, slots).flatMap((source) => {
    const path = `/${withoutDots(source)}`;
    if (mount.type === 'bind')
      return isDataPath(path) ? { data: `path ${path}`, source, mount, labels } : [];
    const data = `volume ${withoutDots(`${source}/${mount.volume?.subpath ?? ''}`)}`;
    return { data, source, mount, labels };
  });
}

function slotsOf(spec: ServiceSpec): number[] {
  const length = slotCount(spec);
  return length === undefined ? [0] : Array.from({ length }, (_, index) => index + 1);
}

const withoutDots = (path: string) =>
  path
    .split('/')
    .filter((part) => part !== '' && part !== '.')
    .join('/');

/** Returns the data that is not part of any of `others`. */
export function uncovered(data: readonly Data[], others: readonly Data[]): Data[] {
  const same = new Set(others);
  return data.filter((one) => !same.has(one) && !others.some((other) => isWithin(other, one)));
}

export function overlap(data: readonly Data[], others: readonly Data[]): Data | undefined {
  return data.find((one) => others.some((other) => intersects(one, other)));
}

export function intersects(one: Data, other: Data): boolean {
  return isWithin(other, one) || isWithin(one, other);
}
