// Finds out after a boot whether this server is the node that its disk says it is.
//
// The disk has a counter, and the managers learn each value after it is durable. A disk that starts with a lower value
// is a copy. If the original still sends heartbeats, this server is a clone, and otherwise it has returned from a snapshot.

import { within } from '../../../shared/async/within.ts';
import { type Clock, sleep, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type {
  CheckInRequest,
  CheckInResponse,
  CopiedDisk,
  CopiedDiskResponse,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Incarnation } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import type { DiskState } from '../task/boot-admission.ts';

export type SavedIncarnation = Readonly<{
  nodeId: string;
  bootId: string;
  since: number;
  counter: number;
  /** `restored` until the leader has recorded that, and `rejoin` until the manager's log is deleted. A clone stays one. */
  state?: 'restored' | 'rejoin' | 'clone' | undefined;
  /** The address from which the managers have last seen this host. */
  observed?: string | undefined;
}>;

/** `unknown` means that no manager with a leader has answered. */
export type Verdict = 'unknown' | 'admitted' | 'rejoin' | 'clone';

export type IncarnationDeps = Readonly<{
  nodeId: string;
  bootId: string;
  saved: SavedIncarnation | undefined;
  save(saved: SavedIncarnation): Promise<void>;
  /** Returns the managers to ask, including the one at this node's recorded address. */
  targets(): readonly string[];
  checkIn(target: string, request: CheckInRequest, signal: AbortSignal): Promise<CheckInResponse>;
  report(request: CopiedDisk, signal: AbortSignal): Promise<CopiedDiskResponse>;
  clock: Clock;
  log: Log;
}>;

/** A manager that is off must not delay the boot, so the others get only this long after the first answer. */
const STRAGGLER_MS = 700;
const POLL_MS = 250;
const CLONE_REPORT_MS = 60_000;

export class IncarnationKeeper {
  readonly #deps: IncarnationDeps;
  #saved: SavedIncarnation | undefined;
  #isDurable = true;
  #isDoubted = false;
  /** Whether a manager without a leader has answered with a higher counter than the disk has. */
  #seemsBehind = false;

  constructor(deps: IncarnationDeps) {
    this.#deps = deps;
    this.#saved = deps.saved?.nodeId === deps.nodeId ? deps.saved : undefined;
  }

  /** The part of the node's description. A counter that is not on the disk would make the next boot look like a copy. */
  get report(): Incarnation | undefined {
    const saved = this.#saved;
    const isCurrent = saved?.bootId === this.#deps.bootId && this.#isDurable;
    return isCurrent ? { bootId: saved.bootId, since: saved.since } : undefined;
  }

  /** What is known about the disk without a verdict. Only a manager with a leader can detect a clone. */
  get diskState(): DiskState {
    if (this.#seemsBehind || this.#saved?.state !== undefined) return 'restored';
    return this.#saved?.bootId === this.#deps.bootId ? 'confirmed' : 'unchecked';
  }

  get observed(): string | undefined {
    return this.#saved?.observed;
  }

  /** Makes one attempt to reach a verdict. A daemon that restarts within a boot needs no manager for that. */
  async check(signal: AbortSignal): Promise<Verdict> {
    const { nodeId, bootId } = this.#deps;
    if (this.#saved === undefined) await this.#save({ nodeId, bootId, since: 1, counter: 1 });
    const saved = this.#saved;
    if (saved === undefined || saved.state === 'clone') return 'clone';
    if (saved.bootId !== bootId || this.#isDoubted) {
      const answers = await this.#askUntilSettled(signal);
      if (answers === 'clone') {
        await this.#save({ ...saved, state: 'clone' });
        return 'clone';
      }
      const highest = Math.max(...answers.map((answer) => answer.highest));
      const isBehind = (saved.bootId === bootId ? saved.since : saved.counter) < highest;
      this.#seemsBehind ||= isBehind;
      if (!answers.some(({ hasLeader }) => hasLeader)) return 'unknown';
      const since = Math.max(saved.counter, highest) + 1;
      const state = isBehind ? 'restored' : saved.state;
      const observed = observedIn(answers) ?? saved.observed;
      await this.#save({ nodeId, bootId, since, counter: since, state, observed });
      this.#isDoubted = false;
      this.#seemsBehind = false;
    }
    return this.#saved?.state === 'restored'
      ? this.#reportRestored(signal)
      : (this.#saved?.state ?? 'admitted');
  }

  /** Repeats the check until it has a result. */
  async verdict(signal: AbortSignal): Promise<Exclude<Verdict, 'unknown'>> {
    for (let attempt = 0; ; attempt++) {
      const verdict = await this.check(signal);
      if (verdict !== 'unknown') return verdict;
      if (attempt === 0) this.#deps.log.warn('waiting for a manager that has a leader');
      await sleep(this.#deps.clock, POLL_MS, signal);
    }
  }

  /** Call it when a manager says that another server has taken this one's place. The next check asks again. */
  doubt(): void {
    this.#isDoubted = true;
  }

  /** Call it once the manager's log is deleted. */
  async rejoined(): Promise<void> {
    if (this.#saved?.state === 'rejoin') await this.#save({ ...this.#saved, state: undefined });
  }

  /** Advances the counter, and reports it to the managers. A snapshot is recognized if it is older than the last call. */
  async advance(signal: AbortSignal): Promise<void> {
    if (this.#saved === undefined || this.report === undefined) return;
    const next = { ...this.#saved, counter: this.#saved.counter + 1 };
    try {
      await this.#deps.save(next);
    } catch (error) {
      this.#deps.log.debug('cannot save the incarnation', { error: messageOf(error) });
      return;
    }
    const answers = await this.#ask(next.counter, signal);
    // A server that this one has replaced can have counted on.
    const counter = Math.max(next.counter, ...answers.map(({ highest }) => highest));
    const observed = observedIn(answers) ?? next.observed;
    this.#saved = next;
    if (counter !== next.counter || observed !== next.observed)
      await this.#save({ ...next, counter, observed });
  }

  /** Reports this clone to the leader until the signal aborts. */
  async announceClone(hostname: string, address: string, signal: AbortSignal): Promise<void> {
    const { report, clock, log } = this.#deps;
    while (!signal.aborted) {
      const pauseMs = await report({ duplicate: { hostname, address, seenAtMs: 0 } }, signal).then(
        () => CLONE_REPORT_MS,
        (error: unknown) => {
          log.debug('cannot report this clone', { error: messageOf(error) });
          return CLONE_REPORT_MS / 6;
        },
      );
      await sleepOrAbort(clock, pauseMs, signal);
    }
  }

  async #reportRestored(signal: AbortSignal): Promise<Verdict> {
    const { report, log } = this.#deps;
    try {
      const { mayRejoin } = await report({}, signal);
      log.warn('this server has returned from a snapshot');
      if (this.#saved)
        await this.#save({ ...this.#saved, state: mayRejoin ? 'rejoin' : undefined });
      return mayRejoin ? 'rejoin' : 'admitted';
    } catch (error) {
      signal.throwIfAborted();
      log.debug('cannot report the snapshot', { error: messageOf(error) });
      return 'unknown';
    }
  }

  /** After a quick reboot, a manager still has the earlier session. Only a further message shows that its server runs. */
  async #askUntilSettled(signal: AbortSignal): Promise<CheckInResponse[] | 'clone'> {
    const heard = new Map<string, number>();
    for (;;) {
      const answers = await this.#ask(0, signal);
      const rivals = answers.filter(({ rivalHeardMs }) => rivalHeardMs !== undefined);
      if (rivals.length === 0) return answers;
      for (const { target, rivalHeardMs = 0 } of rivals) {
        if ((heard.get(target) ?? rivalHeardMs) !== rivalHeardMs) return 'clone';
        heard.set(target, rivalHeardMs);
      }
      await sleep(this.#deps.clock, POLL_MS, signal);
    }
  }

  async #ask(counter: number, signal: AbortSignal) {
    const { bootId, targets, checkIn, clock } = this.#deps;
    const answers: (CheckInResponse & Readonly<{ target: string }>)[] = [];
    const first = Promise.withResolvers<void>();
    const all = Promise.allSettled(
      targets().map(async (target) => {
        const answer = await checkIn(target, { bootId, counter }, signal);
        answers.push({ ...answer, target });
        if (answer.hasLeader) first.resolve();
      }),
    );
    await Promise.race([all, first.promise.then(() => within(clock, STRAGGLER_MS, all))]);
    signal.throwIfAborted();
    return [...answers];
  }

  /** A full disk must not keep the node out of its cluster. */
  async #save(saved: SavedIncarnation): Promise<void> {
    const wasDurable = this.#isDurable && this.#saved?.since === saved.since;
    this.#saved = saved;
    try {
      await this.#deps.save(saved);
      this.#isDurable = true;
    } catch (error) {
      this.#deps.log.warn('cannot save the incarnation', { error: messageOf(error) });
      this.#isDurable = wasDurable;
    }
  }
}

function observedIn(answers: readonly CheckInResponse[]): string | undefined {
  const addresses = new Set(answers.flatMap(({ callerAddress }) => callerAddress || []));
  return addresses.size === 1 ? [...addresses][0] : undefined;
}

export type Watch = Readonly<{
  /** Returns the pause between two advances of the counter, or undefined if the node has nothing to protect now. */
  intervalMs(): number | undefined;
  /** Resolves when a manager has refused this server, because another one has taken its place. */
  refused(): Promise<void>;
  onAdmitted(): void;
  clock: Clock;
}>;

const IDLE_MS = 10_000;

/** Admits the server, and keeps its counter growing. Returns the verdict for which the membership has to restart. */
export async function watchIncarnation(
  keeper: IncarnationKeeper,
  { intervalMs, refused, onAdmitted, clock }: Watch,
  signal: AbortSignal,
): Promise<'rejoin' | 'clone'> {
  for (;;) {
    const verdict = await keeper.verdict(signal);
    if (verdict !== 'admitted') return verdict;
    onAdmitted();
    const doubted = new AbortController();
    void refused().then(() => doubted.abort());
    const until = AbortSignal.any([signal, doubted.signal]);
    await sleepOrAbort(clock, intervalMs() ?? IDLE_MS, until);
    while (!until.aborted) {
      if (intervalMs() !== undefined) await keeper.advance(signal);
      await sleepOrAbort(clock, intervalMs() ?? IDLE_MS, until);
    }
    await sleep(clock, POLL_MS, signal);
    keeper.doubt();
  }
}
