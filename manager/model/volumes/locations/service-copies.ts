// Lists the current copies that one service uses.

import type { Service, VolumeLocation } from '../../../../shared/gen/shoal/v1/objects.ts';
import { taskSpecOf } from '../../../../shared/model/volume/kept-mounts.ts';
import { oneCopyText } from '../../../../shared/model/volume/one-copy-text.ts';
import { isLoose, isSpread, nameOf } from './bindings.ts';
import { byId, type LocationView } from './copies.ts';
import { hasOneSlot, type SlotData, slotCount, slotData } from './slot-volumes.ts';
import { isActive } from './volume-set.ts';

export type ServiceCopy = Readonly<{
  copy: VolumeLocation;
  data: SlotData;
  /** Whether an existing slot is bound to the copy. At zero replicas, every slot counts. */
  hasSlot: boolean;
  /** Whether all replicas use this copy. */
  isShared: boolean;
}>;

/** Returns the copies on nodes to which a service is bound, and which it still mounts, sorted by id. */
export function copiesOfService(view: LocationView, service: Service): ServiceCopy[] {
  const name = nameOf(service);
  const copies = view.byKey('location', 'service', name).filter(({ nodeId }) => nodeId !== '');
  if (copies.length === 0) return [];
  const hasSeveral = isSpread(view, service);
  const running = new Set(
    [...view.tasksOfService(service.id)].filter(isActive).map(({ slot }) => slot),
  );
  const exists = (slot: number) =>
    slot > 0 && (running.has(slot) || running.size === 0 || slot <= (slotCount(service.spec) ?? 0));
  return copies.sort(byId).flatMap((copy) => {
    const slots = copy.bindings.flatMap((one) => (one.service === name ? one.slot : []));
    const data = slotData(service, taskSpecOf(service), slots[0] || 1).find(
      (one) => one.name === copy.volume,
    );
    if (data === undefined) return [];
    const hasSlot = slots.some(exists);
    const isCommon = data.sharing !== 'separate' && !data.isOfSlot && !hasSeveral && hasSlot;
    const hasRival = () =>
      copies.some(
        (one) =>
          one !== copy &&
          one.volume === copy.volume &&
          one.bindings.some((binding) => binding.service === name && exists(binding.slot)),
      );
    return { copy, data, hasSlot, isShared: isCommon && !isLoose(view, copy) && !hasRival() };
  });
}

/** Describes the copy that keeps all replicas of a service on one node. Returns undefined if there is none, or only one replica. */
export function oneCopyLimit(view: LocationView, service: Service): string | undefined {
  if (hasOneSlot(service.spec)) return undefined;
  const shared = copiesOfService(view, service).find(({ isShared }) => isShared);
  return shared && oneCopyText({ service: nameOf(service), source: shared.copy.volume });
}
