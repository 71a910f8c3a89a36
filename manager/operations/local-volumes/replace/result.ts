// Builds the transaction that ends a replacement whose volumes were swapped.

import {
  CopyStart,
  type ReplacedVolume,
  type VolumeReplacement,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { isBoundTo } from '../../../../shared/model/volume/copy-records.ts';
import { involvesReplication } from '../../../../shared/model/volume/replacement.ts';
import { CopyDraft } from '../../../model/volumes/locations/records.ts';
import { slotCount } from '../../../model/volumes/locations/slot-volumes.ts';
import { volumesOf } from '../../../safety/written-data.ts';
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
  const draft = new CopyDraft(view, nowMs);
  for (const target of replaced)
    if (!exchanged.includes(target)) recordChange(view, draft, target, replacement);
  const actions = [...exchangeActions(view, exchanged, replacement.id), ...draft.actions];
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

/** Makes the record of a replaced volume name the new copy. It displaces any other record of the node. */
function recordChange(
  view: ReadView,
  draft: CopyDraft,
  { volume, nodeId, locationId }: ReplacedVolume,
  { id: copyId, volumes }: VolumeReplacement,
): void {
  const place = { nodeId, copyId, start: CopyStart.KEEP };
  const present = draft.on(volume, nodeId);
  const own = draft.get(locationId) ?? present;
  if (own === undefined) {
    // The record leads a later service to the data. The tasks of a global service use the copy of any node.
    const isGlobal = [...view.all('service')].some(
      ({ spec }) => slotCount(spec) === undefined && volumesOf(spec).includes(volume),
    );
    if (!isGlobal && volumes.filter((one) => one.volume === volume).length === 1)
      draft.create(volume, place);
    return;
  }
  if (present !== undefined && present.id !== own.id) {
    for (const one of present.bindings)
      if (!isBoundTo(own, one.service) || one.slot > 0) draft.bind(own, one);
    draft.forget(present);
  }
  // A restore does not choose between the copies, so data that a failover has left stays listed while its node exists.
  for (const former of draft.formerOf(own))
    if (former.nodeId === nodeId || !view.get('node', former.nodeId))
      draft.apply(former, 'abandon');
  // A drain keeps waiting for the move that the replacement has delayed.
  const move = own.nodeId === nodeId && !own.move?.toNodeId ? own.move : undefined;
  draft.update(draft.relocate(own, place, 'abandon'), { move });
}
