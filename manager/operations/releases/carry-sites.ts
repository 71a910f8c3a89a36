// Finds the nodes that have the data of a service's path, and the names that its volume has there.
import {
  type DataCarry,
  Service,
  type ServiceSpec,
  type Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { newestFirst } from '../../../shared/model/service/task-order.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { absolutePath } from '../../../shared/project/compose/paths.ts';
import type { Storage } from '../../../shared/project/plan/findings.ts';
import { placeAt } from '../../../shared/project/plan/places.ts';
import { viewOfStored } from '../../../shared/project/plan/stored-view.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { copyOf } from '../../model/volumes/locations/bindings.ts';
import { slotCount, slotData, slotVolumes } from '../../model/volumes/locations/slot-volumes.ts';
import { hasStarted } from '../../model/volumes/locations/volume-set.ts';
import type { ReadView } from '../../store/types.ts';

/** The data of one slot. `source` is empty for an anonymous volume. */
export type Site = Readonly<{ slot: number; nodeId: string; source: string; isMoving: boolean }>;

/** Returns the sites of the slots that a service has now, and of the first `minSlots` slots. */
export function sitesOf(view: ReadView, service: Service, path: string, minSlots = 1): Site[] {
  const { spec } = service;
  if (spec === undefined) return [];
  const tasks = replicaTasks(view, service.id).filter(({ desiredState }) => isWanted(desiredState));
  if (slotCount(spec) === undefined) {
    const source = storageAt(spec, path, 0).name;
    return [...new Set(tasks.map(({ nodeId }) => nodeId))]
      .filter((nodeId) => lastStarted(view, service.id, 0, nodeId))
      .map((nodeId) => ({ slot: 0, nodeId, source, isMoving: false }));
  }
  const used = new Set(tasks.map(({ slot }) => slot));
  const count = Math.max(minSlots, slotCount(spec) ?? 0);
  const slots = new Set([...used, ...Array.from({ length: count }, (_, index) => index + 1)]);
  return [...slots].flatMap((slot) => {
    const source = storageAt(spec, path, slot).name;
    const data = slotData(service, spec.task, slot).find(({ name }) => name === source);
    const record = data && copyOf(view, service, slot, data);
    const nodeId = record?.nodeId ?? lastStarted(view, service.id, slot)?.nodeId;
    return nodeId ? { slot, nodeId, source, isMoving: record?.move !== undefined } : [];
  });
}

/** Returns the newest task of a slot that has had a container. A global service has the slot 0 on each node. */
export function lastStarted(
  view: ReadView,
  serviceId: string,
  slot: number,
  nodeId?: string,
): Task | undefined {
  return replicaTasks(view, serviceId)
    .filter((task) => task.slot === slot && hasStarted(task))
    .filter((task) => slot > 0 || task.nodeId === nodeId)
    .sort(newestFirst)[0];
}

/** Returns the task whose volume a carry copies, if its source is an anonymous volume. */
export function anonymousTask(view: ReadView, { from, nodeId }: DataCarry): Task | undefined {
  if (from?.source !== '') return undefined;
  return lastStarted(view, view.byName('service', from.service)?.id ?? '', from.slot, nodeId);
}

/** Returns the directory that a slot sees at a path. The name is empty for an anonymous volume. */
export function storageAt(spec: ServiceSpec, path: string, slot: number): Storage {
  const storage = placeAt(viewOfStored(spec), path, slot)?.storage;
  if (storage === undefined || storage.kind === 'temporary')
    return { kind: 'temporary', name: '', subpath: '' };
  if (storage.kind !== 'host-path') return storage;
  return { ...storage, name: absolutePath(storage.name, storage.subpath || '.'), subpath: '' };
}

/** Reports whether the managers record the node of a slot's volume. */
export function hasRecord(spec: ServiceSpec, volume: string, slot: number): boolean {
  return slotVolumes({ ...Service.create(), spec }, spec.task, slot).includes(volume);
}
