/** The checks and records for the requests that control accepts. */

import type { Node, Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import { Replication } from '../../../../shared/gen/shoal/v1/replication.ts';
import type { VolumeSpec } from '../../../../shared/gen/shoal/v1/storage.ts';
import {
  isAutoReplicated,
  managersRefusal,
} from '../../../../shared/model/volume/auto-replication.ts';
import type { Random } from '../../../../shared/random.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { hostnameOf } from '../../../model/volumes/claims.ts';
import type { ReadView } from '../../../store/types.ts';
import { misfitOf, NO_MISFIT } from './companions.ts';
import {
  addressOf,
  bestNode,
  copyRefusal,
  hasWireguard,
  type Needs,
  spaceRefusal,
} from './placement.ts';
import { MAX_SIZE_BYTES, newSecret, roundSize } from './records.ts';

/** Lower minor numbers are left to DRBD resources that Shoal does not manage. */
const FIRST_MINOR = 100;
const FIRST_PORT = 7900;
const MAX_VOLUMES = 1000;
const MAX_LISTED_NODES = 5;

/**
 * Places the copies of a new volume, of which the first is on `home` if that is given. Throws a ShoalError that says why if
 * the cluster cannot hold them.
 */
export function newReplication(
  view: ReadView,
  spec: VolumeSpec,
  random: Random,
  home?: Node,
): Replication {
  const placed = place(view, spec, home);
  if (typeof placed === 'string') throw precondition(placed);
  const [first, second] = placed;
  const slot = freeSlot(view, random);
  return Replication.fromPartial({
    epoch: 1,
    sizeBytes: checkedSize(spec.requiredBytes),
    minor: FIRST_MINOR + slot,
    port: FIRST_PORT + slot,
    secret: newSecret(random),
    copies: [first.id, second.id],
    primary: first.id,
    addresses: { [first.id]: addressOf(first), [second.id]: addressOf(second) },
    encrypted: hasWireguard(first) && hasWireguard(second),
  });
}

/** Reports whether `newReplication` would find two nodes. */
export function canPlace(view: ReadView, spec: VolumeSpec, home: Node | undefined): boolean {
  return typeof place(view, spec, home) !== 'string';
}

/** Returns the nodes for the copies of a new volume, or why there are none. */
function place(view: ReadView, spec: VolumeSpec, home: Node | undefined): [Node, Node] | string {
  const misfit = isAutoReplicated(spec.labels) ? misfitOf(view, spec.name) : NO_MISFIT;
  const needs = { spec, sizeBytes: checkedSize(spec.requiredBytes), encrypted: false, misfit };
  const refusal = home && copyRefusal(view, home, needs);
  if (refusal) return `${hostnameOf(view, home.id)} cannot hold a copy of ${spec.name}: ${refusal}`;
  const first = home ?? bestNode(view, needs, undefined, []);
  const second = first && bestNode(view, needs, first, [first.id]);
  return first && second ? [first, second] : shortage(view, needs, first ? 1 : 0);
}

/** Throws a ShoalError unless the cluster keeps its quorum after the loss of any node. */
export function checkManagers(view: ReadView): void {
  const refusal = managersRefusal(view.countByKey('node', 'raft', 'member'));
  if (refusal !== undefined) throw precondition(refusal);
}

/** Throws a ShoalError if the nodes of the copies lack the space for the new size. */
export function checkGrowth(
  view: ReadView,
  { spec, replication }: Volume,
  sizeBytes: number,
): void {
  const addedBytes = checkedSize(sizeBytes) - (replication?.sizeBytes ?? 0);
  for (const id of replication?.copies ?? []) {
    const node = view.get('node', id);
    const refusal = node && spaceRefusal(view, node, addedBytes);
    if (refusal)
      throw precondition(
        `cannot expand volume ${spec?.name} on ${hostnameOf(view, id)}: ${refusal}`,
      );
  }
}

function checkedSize(bytes: number): number {
  if (bytes > MAX_SIZE_BYTES) throw invalid('the size of a replicated volume is limited to 4 TiB');
  return roundSize(bytes);
}

function shortage(view: ReadView, needs: Needs, found: number): string {
  const reasons = [...view.sorted('node')].flatMap((node) => {
    const refusal = copyRefusal(view, node, needs);
    return refusal === undefined ? [] : [`${hostnameOf(view, node.id)}: ${refusal}`];
  });
  const listed = reasons.slice(0, MAX_LISTED_NODES);
  if (reasons.length > listed.length)
    listed.push(`and ${reasons.length - listed.length} more nodes`);
  const advice = listed.length === 0 ? 'join a second node to the cluster' : listed.join('; ');
  return `a replicated volume needs two nodes, but ${found === 0 ? 'none' : 'only one'} can hold a copy of ${needs.spec.name}: ${advice}`;
}

/** The search starts at a random slot, so that the slot of a deleted volume is rarely reused immediately. */
function freeSlot(view: ReadView, random: Random): number {
  const used = new Set([...view.all('volume')].map(({ replication }) => replication?.minor));
  const start = Math.floor(random.next() * MAX_VOLUMES);
  for (let i = 0; i < MAX_VOLUMES; i++) {
    const slot = (start + i) % MAX_VOLUMES;
    if (!used.has(FIRST_MINOR + slot)) return slot;
  }
  throw precondition(`the cluster already has the maximum of ${MAX_VOLUMES} replicated volumes`);
}
