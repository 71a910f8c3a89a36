// A model of the hosts' part in the volumes of `x-replicate`. The current copies of a volume share one content, because
// `test/sim/replication` shows that they do. A node that is cut off from the managers has lost its peer too.
import { isReleased } from '../../../../manager/model/volumes/claims.ts';
import { recordActions } from '../../../../manager/scheduling/volumes/replicated/records.ts';
import type { Task, Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Replication } from '../../../../shared/gen/shoal/v1/replication.ts';
import { ClaimState } from '../../../../shared/gen/shoal/v1/storage.ts';
import { isAutoReplicated } from '../../../../shared/model/volume/auto-replication.ts';
import { holdersOf, peerOf } from '../../../../shared/replication/record.ts';
import { applyProposal } from '../../../../shared/replication/transitions.ts';
import type { Proposal } from '../../../../shared/replication/types.ts';
import type { Environment } from './environment.ts';

/** Time until a new or returning copy is current. */
const RESYNC_MS = 6_000;

export class ReplicatedCopies {
  /** The newest write in each volume, by its id. */
  readonly #contents = new Map<string, { lastWrite: number }>();
  /** When the resync of each volume began. */
  readonly #resyncs = new Map<string, number>();
  readonly #world: Environment;

  constructor(world: Environment) {
    this.#world = world;
  }

  contentOf(volumeId: string) {
    return this.#contents.get(volumeId);
  }

  /** Returns a volume's content, or undefined if the node cannot mount it. */
  mounted(volumeId: string, nodeId: string) {
    const { store } = this.#world;
    const { primary, formatted } = store.get('volume', volumeId)?.replication ?? {};
    if (primary !== nodeId || !formatted) return undefined;
    if (!this.#contents.has(volumeId)) this.#contents.set(volumeId, { lastWrite: 0 });
    return this.#contents.get(volumeId);
  }

  /** Like `mounted`, but requires a claim, and throws. */
  claimed(volumeId: string, nodeId: string) {
    const claim = this.#world.store.byKey('claim', 'volume', volumeId)[0];
    const isClaimed = claim?.nodeId === nodeId && claim.state === ClaimState.PUBLISHED;
    const content = isClaimed ? this.mounted(volumeId, nodeId) : undefined;
    if (content === undefined) throw new Error('the volume is not mounted');
    return content;
  }

  volumesOf({ volumes }: Task): Volume[] {
    return (volumes?.attachments ?? [])
      .flatMap(({ volumeId }) => this.#world.store.get('volume', volumeId) ?? [])
      .filter(({ spec }) => isAutoReplicated(spec?.labels));
  }

  /** Commits the next proposal for each volume. */
  advance(): void {
    const world = this.#world;
    for (const volume of [...world.store.sorted('volume')]) {
      const { replication: record, spec } = volume;
      if (record === undefined || !isAutoReplicated(spec?.labels)) continue;
      for (const nodeId of holdersOf(record)) {
        const kind = world.host(nodeId).isConnected && this.#proposal(volume.id, record, nodeId);
        if (!kind) continue;
        const outcome = applyProposal(
          record,
          { kind, nodeId, epoch: record.epoch },
          () => 'secret',
        );
        if ('rejected' in outcome) continue;
        world.commit('drbd', recordActions(world.store, volume, outcome.record));
        if (kind === 'extended') this.#allocate(nodeId, record.sizeBytes - record.capacityBytes);
        world.host(nodeId).wake();
        break;
      }
    }
  }

  #allocate(nodeId: string, bytes: number): void {
    const host = this.#world.host(nodeId);
    const { storage } = host.description;
    if (storage?.replication === undefined) return;
    const freeBytes = storage.replication.freeBytes - bytes;
    host.describe({ storage: { ...storage, replication: { ...storage.replication, freeBytes } } });
  }

  #proposal(id: string, record: Replication, nodeId: string): Proposal | undefined {
    const world = this.#world;
    const { primary, current, obsolete, formatted, successor, leaving } = record;
    const peer = peerOf(record, nodeId);
    const hasPeer = peer !== undefined && world.host(peer).isConnected;
    if (obsolete.includes(nodeId)) return 'deleted';
    if (!formatted) return 'formatted';
    if (!current.includes(nodeId)) return undefined;
    if (successor === nodeId && !hasPeer) return 'take-over';
    if (leaving === peer) return 'retire';
    if (record.capacityBytes < record.sizeBytes) {
      if (!record.extended.includes(nodeId)) return 'extended';
      if (primary === nodeId && record.extended.length === record.copies.length) return 'grown';
    }
    const isClaimed = world.store
      .byKey('claim', 'volume', id)
      .some((claim) => claim.nodeId === nodeId && !isReleased(claim));
    if (primary === nodeId && !isClaimed) return 'release';
    if (!hasPeer || current.length === 2) {
      this.#resyncs.delete(id);
      return !hasPeer && current.length === 2 ? 'fence' : undefined;
    }
    if (!this.#resyncs.has(id)) this.#resyncs.set(id, world.nowMs);
    return world.nowMs - (this.#resyncs.get(id) ?? 0) >= RESYNC_MS ? 'synced' : undefined;
  }
}
