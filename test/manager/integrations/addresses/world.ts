// Hosts on one link, with the real leader loop and the real follower of each agent. The sessions, the detection of failed nodes
// and native/address.c are models. test/agent/network/floating has the tests of the real program.
import { AddressFollower } from '../../../../agent/network/floating/follower.ts';
import { type Order, orderFor } from '../../../../agent/network/floating/order.ts';
import { assignedAddresses } from '../../../../manager/model/nodes/assigned-addresses.ts';
import { AddressReport, type AssignedAddress } from '../../../../shared/gen/shoal/v1/address.ts';
import { SessionUpdate } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { ADDRESS, type addressFixture } from './leader.ts';

export const TICK_MS = 100;
const LIFETIME_MS = 3_000;
const QUIET_MS = 3_000;
const PERIOD_MS = 1_000;
const RESTART_MS = 15_000;

export type Bug = 'never yields' | 'never expires' | 'never resumes';
export type Fault =
  | 'off'
  | 'frozen'
  | 'stalled'
  | 'unplugged'
  | 'no carrier'
  | 'cut from peers'
  | 'cut from visitors'
  | 'daemon stopped';
type Fixture = Awaited<ReturnType<typeof addressFixture>>;

export class World {
  readonly the: Fixture;
  readonly bug: Bug | undefined;
  readonly hosts: readonly Host[];
  /** The host whose MAC address the visitors' router has cached. */
  announced: Host | undefined;
  /** Every state of the address so far. A manager that has not caught up sends any of them. */
  readonly history: AssignedAddress[][] = [];
  #stopLeader: (() => Promise<void>) | undefined;

  constructor(the: Fixture, bug?: Bug) {
    this.the = the;
    this.bug = bug;
    this.hosts = the.ids.map((id) => new Host(this, id));
  }

  get hasLeader(): boolean {
    return this.#stopLeader !== undefined;
  }

  /** The hosts that answer the visitors' ARP requests. */
  get answering(): Host[] {
    return this.hosts.filter((host) => host.isOnLink && host.hasAddress);
  }

  async setLeader(hasLeader: boolean): Promise<void> {
    await this.#stopLeader?.();
    this.#stopLeader = hasLeader ? this.the.lead() : undefined;
    for (const host of this.hosts) host.heardAtMs = this.the.clock.monotonicMs();
  }

  async tick(): Promise<void> {
    const assigned = assignedAddresses(this.the.store.cluster());
    if (!sameValue(assigned, this.history.at(-1))) this.history.push(assigned);
    for (const host of this.hosts) await host.tick();
    await this.the.clock.advance(TICK_MS);
  }
}

export class Host {
  readonly id: string;
  fault: Fault | undefined;
  /** When the leader has last received a heartbeat. */
  heardAtMs = 0;
  readonly #world: World;
  /** The host's own clock, which stops while its virtual machine is stalled. */
  #nowMs = 0;
  #program: Program | undefined;
  #follower: AddressFollower | undefined;
  #confirmedMs = () => 0;
  #onReport: () => void = () => undefined;
  #order: Order | undefined;
  #session: { sent: number; isCurrent: boolean } | undefined;

  constructor(world: World, id: string) {
    this.#world = world;
    this.id = id;
  }

  get isOnLink(): boolean {
    return !this.#has('off', 'stalled', 'unplugged', 'no carrier', 'cut from visitors');
  }

  get hasAddress(): boolean {
    return this.#nowMs < (this.#program?.leaseUntilMs ?? 0);
  }

  get isOrderedToHold(): boolean {
    return (this.#program?.order.verb ?? 'standby') !== 'standby';
  }

  get canServe(): boolean {
    return this.isOnLink && this.fault !== 'frozen';
  }

  async tick(): Promise<void> {
    if (this.fault !== 'stalled') this.#nowMs += TICK_MS;
    if (this.fault === 'off') this.#program = undefined;
    if (this.#has('off', 'daemon stopped')) this.#follower = this.#order = undefined;
    const isRunning = !this.#has('off', 'frozen', 'stalled');
    if (isRunning) this.#runProgram();
    const isConnected =
      this.#world.hasLeader && (!this.fault || this.fault === 'cut from visitors');
    if (isConnected) await this.#runSession();
    else if (isRunning || this.fault === 'off') this.#endSession();
    await this.#detectFailure();
  }

  #has(...faults: Fault[]): boolean {
    return this.fault !== undefined && faults.includes(this.fault);
  }

  #endSession(): void {
    this.#session = undefined;
    this.#follower?.setCurrent(false);
  }

  async #detectFailure(): Promise<void> {
    const { the, hasLeader } = this.#world;
    const limitMs = this.fault === 'daemon stopped' ? RESTART_MS : 3 * PERIOD_MS;
    const isUp = the.clock.monotonicMs() - this.heardAtMs < limitMs;
    const wasUp = the.store.get('node', this.id)?.status?.state === NodeState.READY;
    if (hasLeader && (isUp ? !wasUp && this.#session : wasUp)) await the.setUp(this.id, isUp);
  }

  /** Each message can be delayed by some ticks. */
  async #runSession(): Promise<void> {
    const { the, history } = this.#world;
    if (the.random.next() < 0.5) return;
    this.#follower ??= this.#startDaemon();
    const follower = this.#follower;
    const send = (at: number) =>
      follower.update({
        ...EMPTY_UPDATE,
        floating: history[at] ?? [],
        heartbeatPeriodMs: PERIOD_MS,
      });
    const latest = history.length - 1;
    if (this.#session === undefined) {
      this.#session = { sent: Math.floor(the.random.next() * history.length), isCurrent: false };
      return send(this.#session.sent);
    }
    const session = this.#session;
    if (session.sent < latest) {
      session.sent = session.isCurrent ? session.sent + 1 : latest;
      send(session.sent);
    }
    session.isCurrent = true;
    follower.setCurrent(true);
    const [report] = follower.report?.addresses ?? [];
    const stored = the.store.get('node', this.id)?.description?.floating?.addresses[0];
    if (!sameValue(report, stored)) await the.report(this.id, report);
    if (the.clock.monotonicMs() - this.heardAtMs < PERIOD_MS) return;
    this.heardAtMs = the.clock.monotonicMs();
    follower.seen(this.#nowMs);
  }

  #startDaemon(): AddressFollower {
    const reports = () => (this.#order && this.#program?.report ? [this.#program.report] : []);
    const keeper = {
      get reports() {
        return reports();
      },
      apply: async ([assigned]: readonly AssignedAddress[]) => {
        this.#order = assigned && orderFor(this.id, assigned);
        this.#sendOrder();
      },
      confirm: () => this.#sendOrder(),
      close: async () => undefined,
    };
    const { clock } = this.#world.the;
    return new AddressFollower({
      hasLeftovers: async () => this.#program !== undefined,
      open: async ({ confirmedMs, onReport }) => {
        [this.#confirmedMs, this.#onReport] = [confirmedMs, onReport];
        return keeper;
      },
      isUnready: () => false,
      onChange: () => undefined,
      clock: {
        now: () => clock.now(),
        after: clock.after.bind(clock),
        monotonicMs: () => this.#nowMs,
      },
      log: silentLog,
    });
  }

  #sendOrder(): void {
    const [order, nowMs] = [this.#order, this.#nowMs];
    if (order === undefined) return;
    this.#program ??= { order, ...NO_TIMES, quietSinceMs: nowMs, misses: 0, isAsking: false };
    const program = this.#program;
    if (!sameValue(order, program.order)) program.dueAtMs = 0;
    program.order = order;
    program.confirmedUntilMs = order.isConfirmable ? nowMs + this.#confirmedMs() : 0;
  }

  #hearRival(): void {
    const program = this.#program;
    if (program === undefined || this.#world.bug === 'never yields') return;
    program.quietSinceMs = this.#nowMs;
    program.rivalUntilMs = this.#world.bug === 'never resumes' ? Infinity : this.#nowMs + QUIET_MS;
    if (this.hasAddress) program.dueAtMs = Math.min(program.dueAtMs, this.#nowMs);
  }

  /** A round asks in one tick, and acts in the next. One packet in twenty is lost. */
  #runProgram(): void {
    const [program, nowMs, world] = [this.#program, this.#nowMs, this.#world];
    if (program === undefined || nowMs < program.dueAtMs) return;
    const { random } = world.the;
    const reached = () =>
      world.hosts.filter(
        (host) => host !== this && this.isOnLink && host.isOnLink && random.next() > 0.05,
      );
    const { verb, generation } = program.order;
    const isConfirmed = nowMs < program.confirmedUntilMs;
    program.isAsking = !program.isAsking;
    if (program.isAsking) {
      program.misses = this.isOnLink ? 0 : program.misses + 1;
      const asks = verb !== 'standby' && !isConfirmed;
      if (asks && reached().some((host) => host.hasAddress)) this.#hearRival();
      return;
    }
    const isCut = this.fault === 'no carrier' && program.misses >= 2;
    if (isCut) program.quietSinceMs = nowMs;
    const isFree =
      nowMs >= program.rivalUntilMs &&
      (this.hasAddress || nowMs - program.quietSinceMs >= QUIET_MS);
    const isHeld = verb !== 'standby' && !isCut && (isConfirmed || isFree);
    const lifetimeMs = world.bug === 'never expires' ? Infinity : LIFETIME_MS;
    program.leaseUntilMs = isHeld ? nowMs + lifetimeMs : 0;
    program.dueAtMs = nowMs + 700 + 200 * random.next();
    if (isHeld && this.isOnLink) world.announced = this;
    if (isHeld) for (const host of reached()) host.#hearRival();
    const report = {
      generation,
      isHeld,
      obstacle: isCut ? 'no carrier' : '',
      isGatewaySilent: program.misses > 3,
    };
    program.report = { ...EMPTY_REPORT, ...report };
    if (this.#follower !== undefined) this.#onReport();
  }
}

const EMPTY_UPDATE = SessionUpdate.fromPartial({});
const EMPTY_REPORT = AddressReport.fromPartial({ address: ADDRESS });
const NO_TIMES = { confirmedUntilMs: 0, rivalUntilMs: 0, leaseUntilMs: 0, dueAtMs: 0 };

type Program = typeof NO_TIMES & {
  order: Order;
  quietSinceMs: number;
  /** The consecutive rounds without an answer from the gateway. */
  misses: number;
  isAsking: boolean;
  report?: AddressReport;
};
