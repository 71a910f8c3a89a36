// Decides which local volumes a node must not prune, although no container mounts them.

import type { ReplacedVolume, VolumeLocation } from '../../shared/gen/shoal/v1/objects.ts';
import { CopyState } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { isLeftCopy } from '../../shared/model/volume/copy-records.ts';
import { isOpenPhase } from '../../shared/model/volume/replacement.ts';
import { usesOfVolume, type VolumeUse } from '../../shared/model/volume/service-volumes.ts';
import { isUnmergedName, nameBeforeSetAside } from '../../shared/model/volume/volume-name.ts';
import { isSuperseded } from '../../shared/volumes/retired-copies.ts';
import { runningReleases } from '../model/services/releases.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { usersOf } from '../model/volumes/locations/bindings.ts';
import { formerCopies, servicesOf } from '../model/volumes/locations/copies.ts';
import { identityOf, transferredData } from '../model/volumes/locations/identity.ts';
import type { ReadView } from '../store/types.ts';
import { mountsSource, retiredMounts } from './retired-data.ts';

/** Reports whether a node's volume has data that a service, an unfinished transfer or `shoal volume revert` needs. */
export function isNeededCopy(view: ReadView, volume: string, nodeId: string): boolean {
  const isLeft = view
    .byKey('location', 'volume', volume)
    .some(
      (current) =>
        servicesOf(view, current).length > 0 &&
        formerCopies(view, current).some(
          (one) => one.nodeId === nodeId && (isLeftCopy(one) || one.state === CopyState.UNCHECKED),
        ),
    );
  const isCarried = runningReleases(view)
    .flatMap(({ carries }) => carries)
    .some((one) => one.nodeId === nodeId && [one.from?.source, one.to?.source].includes(volume));
  return (
    isUsed(view, volume, nodeId) ||
    isLeft ||
    (isUnmergedName(volume) &&
      [...view.all('service')].some(({ id }) => isUnmergedName(volume, id))) ||
    isCarried ||
    isOfService(view, volume) ||
    isOfReplacement(view, volume, nodeId)
  );
}

/** A slot that a scale-down has removed can return to its copy, also after a rename of its service. */
function isUsed(view: ReadView, volume: string, nodeId: string): boolean {
  const own = view.byKey('location', 'volume', volume).find((copy) => copy.nodeId === nodeId);
  if (own !== undefined && usersOf(view, own).length > 0) return true;
  const slots = (own?.bindings ?? []).flatMap(({ service, slot }) =>
    view.byName('service', service) ? [] : slot || 1,
  );
  const isInherited = () =>
    [...view.all('service')].some(({ spec }) => mountsSource(spec, volume, slots));
  if (slots.length > 0 && isInherited()) return true;
  return usesOfCopy(view, volume, nodeId).length > 0;
}

/** Returns the services whose specs mount a node's volume. */
export function usesOfCopy(view: ReadView, volume: string, nodeId: string): VolumeUse[] {
  const locations = view.byKey('location', 'volume', volume);
  return usesOfVolume(
    { services: view.all('service'), locations },
    volume,
    view.get('node', nodeId),
  );
}

/** Describes the copy that has replaced a node's copy. Returns undefined unless a failover or a transfer has replaced it. */
export function currentCopyOf(view: ReadView, volume: string, nodeId: string): string | undefined {
  const successor = transferredData(view).find(({ retired }) =>
    retired.some(
      (one) => one.source === volume && one.nodeIds.includes(nodeId) && isSuperseded(one),
    ),
  );
  if (successor !== undefined) return successor.name;
  const records = view.byKey('location', 'volume', volume);
  if (records.some((one) => one.nodeId === nodeId)) return undefined;
  const isReplaced = (current: VolumeLocation) =>
    formerCopies(view, current).some((one) => one.nodeId === nodeId);
  const current = records.find((one) => one.nodeId !== '' && isReplaced(one));
  return current && `the copy on node ${current.nodeName}`;
}

/** Reports whether a volume has the current data of a service that waits at a retired copy. */
function isOfService(view: ReadView, volume: string): boolean {
  const identity = identityOf(view, volume);
  if (identity === undefined) return false;
  if (identity.retired.length === 0) return false;
  return [...view.all('service')].some(({ spec }) =>
    retiredMounts(view, spec).some((mount) => mount.identity.name === volume),
  );
}

function isOfReplacement(view: ReadView, volume: string, nodeId: string): boolean {
  const all = (view.cluster()?.volumeReplacements ?? [])
    .filter(({ phase }) => phase !== 'failed')
    .flatMap(({ phase, volumes }) =>
      volumes.map((one) => ({ ...one, isOpen: isOpenPhase(phase) })),
    );
  // A restore on another node leaves the previous content here, and a later move to this node renames it.
  const original = nameBeforeSetAside(volume) ?? volume;
  const left = all.findLast((one) => one.volume === original);
  if (
    left?.previousNodeName === hostnameOf(view, nodeId) &&
    (left.isOpen || isRevertible(view, left))
  )
    return true;
  const replaced = all.filter((one) => one.nodeId === nodeId);
  if (
    replaced.some(
      (one) => one.isOpen && [one.volume, one.fromVolume, one.setAside].includes(volume),
    )
  )
    return true;
  // A revert returns to the content from before the last replacement.
  const last = new Map(replaced.flatMap((one) => (one.isOpen ? [] : [[one.volume, one] as const])));
  return [...last.values()].some((one) => one.setAside === volume && isRevertible(view, one));
}

/** Reports whether a replaced volume still has an owner. Its stack remains the owner after it has renamed or unmounted the volume. */
function isRevertible(view: ReadView, { volume, nodeId, isStandalone }: ReplacedVolume): boolean {
  if (isStandalone || usesOfCopy(view, volume, nodeId).length > 0) return true;
  const identities = transferredData(view)
    .filter(({ retired }) => retired.some(({ source }) => source === volume))
    .concat(identityOf(view, volume) ?? []);
  return [...view.all('service')].some(
    ({ id, spec }) =>
      mountsSource(spec, volume) ||
      identities.some(({ stack, writerIds }) =>
        stack === '' ? writerIds.includes(id) : stack === spec?.labels[STACK_LABEL],
      ),
  );
}
