/** The managers as one linearizable record, with a simplified scheduler and claim loop. */
import { Replication } from '../../../shared/gen/shoal/v1/replication.ts';
import type { Facts } from '../../../shared/replication/plan.ts';
import { isTrusted } from '../../../shared/replication/record.ts';
import type { Request } from '../../../shared/replication/transitions.ts';
import type { SeededRandom } from '../random.ts';
import type { Protocol } from './protocol.ts';

type Claim = Readonly<{ nodeId: string; state: 'pending' | 'published' | 'released' }>;
export type Committed = Readonly<{ record: Replication; claim: Claim | undefined }>;
/** A proposal in flight. It can be committed long after its sender has given up. */
export type Call = Request & { reply?: Readonly<{ accepted: boolean; record: Replication }> };

export class Managers {
  /** Every committed state since the last restore, oldest first. */
  log: Committed[] = [];
  state: Committed;
  inFlight: Call[] = [];
  available = true;
  deleting = false;
  /** True after a restore, which can name another primary than the one that is running. */
  wasRestored = false;
  /** True after the restore of a record from before a replacement, which does not list every copy. */
  hasForgottenCopies = false;
  readonly lost = new Set<string>();
  readonly removed = new Set<string>();
  readonly due = new Set<string>();
  readonly accepted = new Set<string>();
  #secrets = 0;
  readonly #protocol: Protocol;
  readonly #nodeIds: readonly string[];

  constructor(protocol: Protocol, nodeIds: readonly string[]) {
    this.#protocol = protocol;
    this.#nodeIds = nodeIds;
    const copies = nodeIds.slice(0, 2);
    const record = Replication.fromPartial({
      epoch: 1,
      sizeBytes: 1,
      copies,
      primary: copies[0] ?? '',
      secret: '0',
    });
    this.state = { record, claim: undefined };
    this.log.push(this.state);
  }

  readonly newSecret = (): string => String(++this.#secrets);

  /** Commits a record. A change of the primary deletes the claim of the deposed node. */
  commit(record: Replication): void {
    const { record: before, claim } = this.state;
    const deposed =
      record.primary !== '' &&
      record.primary !== before.primary &&
      claim?.nodeId === before.primary;
    this.#append({ record, claim: deposed ? undefined : claim });
  }

  receive(call: Call): void {
    this.inFlight = this.inFlight.filter((other) => other !== call);
    const outcome = this.#protocol.applyProposal(this.state.record, call, this.newSecret);
    if ('record' in outcome) {
      this.commit(outcome.record);
      this.accepted.add(call.kind);
    }
    call.reply = { accepted: 'record' in outcome, record: this.state.record };
  }

  reconcile(): void {
    const { record, claim } = this.state;
    const plan =
      this.deleting && claim === undefined ? this.#protocol.planDeletion : this.#protocol.plan;
    const next = plan(record, this.#facts());
    if (next !== undefined) this.commit(next);
  }

  schedule(random: SeededRandom): void {
    const { record, claim } = this.state;
    const isEligible = (id: string) =>
      isTrusted(record, id) && !this.lost.has(id) && !this.deleting;
    if (claim === undefined) {
      const eligible = record.copies.filter(isEligible);
      if (eligible.length > 0)
        this.#append({ record, claim: { nodeId: random.pick(eligible), state: 'pending' } });
    } else if (record.primary !== claim.nodeId) {
      if (claim.state !== 'pending' || !isEligible(claim.nodeId))
        this.#append({ record, claim: undefined });
    } else if (claim.state === 'pending')
      this.#append({ record, claim: { ...claim, state: 'published' } });
    else if (
      record.failed.includes(claim.nodeId) &&
      record.copies.some(isEligible) &&
      random.chance(0.05)
    ) {
      // The replacement delay of a primary without a disk has expired.
      this.#append({ record, claim: undefined });
    }
  }

  /** Ends the task, as a drain or an update of the service does. */
  releaseClaim(): void {
    const { record, claim } = this.state;
    if (claim) this.#append({ record, claim: { ...claim, state: 'released' } });
  }

  restore({ record, claim }: Committed): void {
    const nowMs = this.state.record.epoch + 1000;
    this.log = [];
    this.wasRestored = true;
    this.#append({ record: this.#protocol.afterRestore(record, nowMs), claim });
  }

  #append(state: Committed): void {
    this.state = state;
    this.log.push(state);
  }

  #facts(): Facts {
    const { record, claim } = this.state;
    const isFree = (id: string) =>
      !record.copies.includes(id) && !this.lost.has(id) && !this.due.has(id);
    return {
      claimant: claim?.state === 'released' ? undefined : claim?.nodeId,
      isLost: (id) => this.lost.has(id),
      isRemoved: (id) => this.removed.has(id),
      isDue: (id) => this.due.has(id),
      candidate: () => this.#nodeIds.find(isFree),
      newSecret: this.newSecret,
    };
  }
}
