// Builds the transaction that ends a replacement whose volumes were swapped.

import {
  CopyStart,
  type ReplacedVolume,
  type VolumeLocation,
  type VolumeReplacement,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { sharesOneCopy } from '../../../../shared/model/volume/copies.ts';
import { involvesReplication } from '../../../../shared/model/volume/replacement.ts';
import {
  locationActions,
  relocated,
  withAbandoned,
  withLeftCopiesMoved,
} from '../../../model/volumes/locations/records.ts';
import { slotCount } from '../../../model/volumes/locations/slot-volumes.ts';
import { newLocation } from '../../../model/volumes/locations/volume-set.ts';
import { volumesOf } from '../../../safety/written-data.ts';
import { removeAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import { exchangeActions } from './exchange.ts';

/** The outcome for one volume. `lost` is the reason why it has kept its content. */
export type Swapped = Readonly<{ target: ReplacedVolume; wasEmpty?: boolean; lost?: string }>;

export function resultOf(
  view: ReadView,
  replacement: VolumeReplacement,
  swapped: readonly Swapped[],
  nowMs: number,
): Readonly<{ replacement: VolumeReplacement; actions: StoreAction[] }> {
  const replaced = swapped.flatMap(({ target, lost }) => (lost === undefined ? target : []));
  const exchanged = replaced.filter((target) => involvesReplication({ volumes: [target] }));
  const local = replaced
    .filter((target) => !exchanged.includes(target))
    .flatMap((target) => recordChange(view, target, replacement, nowMs) ?? []);
  const removed = local.flatMap(({ displaced }) => displaced);
  const records = withLeftCopiesMoved(
    view,
    local.map(({ record }) => record),
  ).filter(({ id }) => !removed.some((one) => one.id === id));
  const actions = [
    ...exchangeActions(view, exchanged, replacement.id),
    ...locationActions(records),
    ...removed.map(({ id, meta }) => removeAction('location', id, meta?.version)),
  ];
  const losses = swapped.flatMap(({ target, lost }) =>
    lost === undefined ? [] : `volume ${target.volume} was not replaced, because ${lost}`,
  );
  const others = replaced.map(({ volume }) => volume).join(', ');
  const problem = losses.length > 0 && others ? [...losses, `replaced: ${others}`] : losses;
  const volumes = swapped.flatMap(({ target, wasEmpty, lost }) =>
    lost === undefined ? { ...target, setAside: wasEmpty ? '' : target.setAside } : [],
  );
  // The replaced volumes stay listed, so that they can be reverted.
  const phase = volumes.length > 0 ? 'done' : 'failed';
  return { replacement: { ...replacement, phase, problem: problem.join('; '), volumes }, actions };
}

/** Returns the record of a replaced volume, and the other records of its node that it displaces. */
function recordChange(
  view: ReadView,
  target: ReplacedVolume,
  { id: copyId, volumes }: VolumeReplacement,
  nowMs: number,
): Readonly<{ record: VolumeLocation; displaced: VolumeLocation[] }> | undefined {
  const { volume, nodeId, locationId } = target;
  const onNode = view.byKey('location', 'volume', volume).filter((one) => one.nodeId === nodeId);
  const isOnlyCopy = volumes.filter((one) => one.volume === volume).length === 1;
  const own =
    view.get('location', locationId) ??
    onNode[0] ??
    (isOnlyCopy ? firstRecord(view, target) : undefined);
  if (own === undefined) return undefined;
  // A restore does not choose between the copies, so data that a failover has left stays listed while its node exists.
  const left = own.left.filter((one) => one.nodeId !== nodeId && view.get('node', one.nodeId));
  const given = [own, ...own.left.filter((one) => !left.includes(one))].map((one) => one.nodeId);
  const moved = relocated(view, withAbandoned(own, given, nowMs), {
    nodeId,
    copyId,
    start: CopyStart.KEEP,
  });
  // A drain keeps waiting for the move that the replacement has delayed.
  const move = own.nodeId === nodeId && !own.move?.toNodeId ? own.move : undefined;
  return { record: { ...moved, left, move }, displaced: onNode.filter(({ id }) => id !== own.id) };
}

/** Returns a record that leads a later service to the data, unless replicas use a separate copy on each node. */
function firstRecord(view: ReadView, { volume }: ReplacedVolume): VolumeLocation | undefined {
  const isPerNode = [...view.all('service')].some(
    ({ spec }) =>
      (slotCount(spec) ?? 2) > 1 &&
      !sharesOneCopy(spec?.labels) &&
      volumesOf(spec).includes(volume),
  );
  return isPerNode ? undefined : newLocation(view, { volume, service: '', nodeId: '' });
}
