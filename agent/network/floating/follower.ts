import { Limiter } from '../../../shared/async/limiter.ts';
import type { Clock } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type {
  AddressReport,
  AddressReports,
  AssignedAddress,
} from '../../../shared/gen/shoal/v1/address.ts';
import type { SessionUpdate } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Log } from '../../../shared/log.ts';
import { sameValue } from '../../../shared/model/equal.ts';

/** The processes of the floating addresses. */
export interface Keeper {
  readonly reports: readonly AddressReport[];
  apply(assigned: readonly AssignedAddress[]): Promise<void>;
  confirm(): void;
  close(): Promise<void>;
}

export type FollowerDeps = Readonly<{
  /** Reports whether an earlier shoald has left processes. */
  hasLeftovers(): Promise<boolean>;
  open(events: Readonly<{ confirmedMs(): number; onReport(): void }>): Promise<Keeper>;
  isUnready(): boolean;
  onChange(): void;
  clock: Clock;
  log: Log;
}>;

/** The leader marks a node as down after as many heartbeat periods. */
const CONFIRMED_PERIODS = 3;

/** Passes the floating addresses of a node's sessions to a keeper, which it opens on first use. */
export class AddressFollower {
  readonly #deps: FollowerDeps;
  readonly #queue = new Limiter(1);
  #keeper: Keeper | undefined;
  #received: readonly AssignedAddress[] = [];
  #applied: readonly AssignedAddress[] | undefined;
  /** Whether the session's manager has caught up with the leader. */
  #isCurrent = false;
  #periodMs = 0;
  #seenAtMs = -Infinity;
  #confirmedUntilMs = -Infinity;
  #report: AddressReports | undefined;
  #isClosed = false;

  constructor(deps: FollowerDeps) {
    this.#deps = deps;
  }

  get report(): AddressReports | undefined {
    return this.#report;
  }

  update({ floating, heartbeatPeriodMs }: SessionUpdate): void {
    this.#received = floating;
    this.#periodMs = heartbeatPeriodMs;
    this.#follow();
  }

  /** A session becomes current with its first assignments, and is no longer current when it ends. */
  setCurrent(isCurrent: boolean): void {
    if (isCurrent === this.#isCurrent) return;
    this.#isCurrent = isCurrent;
    this.#follow();
    this.seen(this.#seenAtMs);
  }

  /** Notes the monotonic time at which the leader has last heard of this node. */
  seen(atMs: number): void {
    this.#seenAtMs = atMs;
    if (!this.#isCurrent) return;
    const confirm = () => {
      this.#confirmedUntilMs = atMs + CONFIRMED_PERIODS * this.#periodMs;
      this.#keeper?.confirm();
      this.#refresh();
    };
    // The confirmation must not extend an order that an update in the queue replaces.
    if (this.#received.length > 0) this.#enqueue(async () => confirm());
    else confirm();
  }

  /** Releases all addresses, because the node leaves its cluster. */
  async remove(): Promise<void> {
    this.#enqueue(() => this.#apply([]));
    await this.close();
  }

  /** Leaves the addresses as they are. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#queue.run(async () => this.#keeper?.close());
  }

  #follow(): void {
    const assigned = this.#received;
    if (!this.#isCurrent || sameValue(assigned, this.#applied)) return;
    this.#applied = assigned;
    this.#enqueue(() => this.#apply(assigned));
  }

  #enqueue(work: () => Promise<void>): void {
    if (this.#isClosed) return;
    this.#queue.run(work).catch((error: unknown) => {
      this.#applied = undefined;
      this.#deps.log.error('cannot apply the floating addresses', { error: messageOf(error) });
    });
  }

  async #apply(assigned: readonly AssignedAddress[]): Promise<void> {
    const { hasLeftovers, open, clock } = this.#deps;
    if (this.#keeper === undefined && assigned.length === 0 && !(await hasLeftovers())) return;
    this.#keeper ??= await open({
      confirmedMs: () => Math.max(0, this.#confirmedUntilMs - clock.monotonicMs()),
      onReport: () => this.#refresh(),
    });
    await this.#keeper.apply(assigned);
    this.#refresh();
  }

  #refresh(): void {
    if (this.#keeper === undefined) return;
    const { reports } = this.#keeper;
    const isUnready = reports.length > 0 && this.#deps.isUnready();
    const addresses = reports.map((one) => ({ ...one, isUnready }));
    const report = addresses.length > 0 ? { addresses } : undefined;
    if (sameValue(report, this.#report)) return;
    this.#report = report;
    this.#deps.onChange();
  }
}
