// Converts the records of one name to the shape with which the managers of 0.7.0 work.
import {
  type CopyCleanup,
  CopyState,
  type DataIdentity,
  type VolumeLocation,
} from '../../../gen/shoal/v1/objects.ts';
import type { Copies, Lookup } from './bindings.ts';
import { isHostPath } from './mounted-data.ts';
import type { SlotUse } from './slot-uses.ts';

/** The copies of a service, starting with that of its lowest slot. */
type CopiesOfServices = ReadonlyMap<string, readonly VolumeLocation[]>;

/** The copies of a host path are dropped, because 0.7.0 would treat them as volumes. They follow from the tasks. */
export function foldCopies({ name, objects, uses }: Copies, stored: Lookup): VolumeLocation[] {
  const copies = isHostPath(name) ? [] : objects.filter(({ volume }) => volume !== '');
  const current = copies.filter(({ state }) => state === CopyState.CURRENT);
  const ids = new Set(current.map(({ id }) => id));
  const formerOf = Map.groupBy(
    copies.filter(({ state }) => state !== CopyState.CURRENT),
    ({ succession }) =>
      succession && ids.has(succession.currentId) ? succession.currentId : current[0]?.id,
  );
  const copiesOf = copiesOfServices(current);
  const usesOf = Map.groupBy(uses, ({ service }) => service);
  const folded = current.map((copy) => ({
    ...copy,
    bindings: [],
    ...listsOfUsers(copy, copiesOf, usesOf),
    ...listsOfCopies(formerOf.get(copy.id) ?? [], stored),
  }));
  const others = objects
    .filter(({ volume }) => volume === '')
    .map((one) =>
      one.identity ? { ...one, identity: withHolders(one.identity, copiesOf, stored) } : one,
    );
  return [...folded, ...others];
}

function copiesOfServices(copies: readonly VolumeLocation[]): CopiesOfServices {
  const bound = copies
    .flatMap((copy) => copy.bindings.map(({ service, slot }) => ({ copy, service, slot })))
    .sort((a, b) => Number(a.slot === 0) - Number(b.slot === 0) || a.slot - b.slot);
  return new Map(
    [...Map.groupBy(bound, ({ service }) => service)].map(([service, all]) => [
      service,
      [...new Set(all.map(({ copy }) => copy))],
    ]),
  );
}

/**
 * Stores the slots of replicas as recalled ones. A leader of 0.7.0 returns such a slot to the copy, as a binding does, and
 * then removes the entry.
 */
function listsOfUsers(
  copy: VolumeLocation,
  copiesOf: CopiesOfServices,
  usesOf: ReadonlyMap<string, readonly SlotUse[]>,
): Pick<VolumeLocation, 'oldServices' | 'oldReplicaServices' | 'oldRecalled'> {
  const services = [...new Set(copy.bindings.map(({ service }) => service))].sort();
  const hasReplicas = (service: string) =>
    copiesOf.get(service)?.length !== 1 ||
    copy.bindings.some((one) => one.service === service && one.slot !== 1) ||
    usesOf
      .get(service)
      ?.some(({ slot, kind }) => slot > 1 || kind === 'per-node' || kind === 'unrecorded') === true;
  const oldReplicaServices = services.filter(hasReplicas);
  const oldRecalled = oldReplicaServices.flatMap((service) => {
    const serviceId = usesOf.get(service)?.[0]?.serviceId;
    const slots = copy.bindings.flatMap((one) => (one.service === service && one.slot) || []);
    return serviceId ? slots.sort((a, b) => a - b).map((slot) => ({ serviceId, slot })) : [];
  });
  const oldServices = services.filter((service) => copiesOf.get(service)?.[0] === copy);
  return { oldServices, oldReplicaServices, oldRecalled };
}

function listsOfCopies(
  former: readonly VolumeLocation[],
  stored: Lookup,
): Pick<VolumeLocation, 'oldLeft' | 'oldCleanups' | 'oldAbandoned'> {
  const orderOf = ({ succession }: VolumeLocation) =>
    succession?.untilMs || (succession?.sequence ?? 0);
  const oldestFirst = former.toSorted((a, b) => orderOf(a) - orderOf(b));
  const isUnwritten = ({ nodeId, volume }: VolumeLocation) =>
    stored.get('node', nodeId)?.description?.unwritten?.volumes.some(({ name }) => name === volume);
  return {
    oldLeft: oldestFirst
      .filter(
        (one) =>
          one.state === CopyState.LEFT || (one.state === CopyState.UNCHECKED && !isUnwritten(one)),
      )
      .map(({ nodeId, nodeName }) => ({ nodeId, nodeName }))
      .reverse(),
    oldCleanups: oldestFirst.flatMap(cleanupOf),
    oldAbandoned: oldestFirst
      .filter(({ state }) => state === CopyState.ABANDONED)
      .map(({ nodeId, succession }) => ({ nodeId, untilMs: succession?.untilMs ?? 0 })),
  };
}

const CLEANUP_KINDS: Partial<Record<CopyState, string>> = {
  [CopyState.UNCHECKED]: 'check',
  [CopyState.OUTDATED]: 'retire',
  [CopyState.STAGED]: 'discard',
};

function cleanupOf({ state, nodeId, copyId, succession }: VolumeLocation): CopyCleanup[] {
  const kind = CLEANUP_KINDS[state];
  return kind ? [{ kind, nodeId, copyId, movedTo: succession?.movedTo ?? '' }] : [];
}

function withHolders(
  identity: DataIdentity,
  copiesOf: CopiesOfServices,
  stored: Lookup,
): DataIdentity {
  const oldHolders = identity.writerIds.flatMap((serviceId) => {
    const copies = copiesOf.get(stored.get('service', serviceId)?.spec?.name ?? '');
    return (copies ?? [{ nodeId: '' }]).map(({ nodeId }) => ({ serviceId, nodeId }));
  });
  return { ...identity, writerIds: [], oldHolders };
}
