import type { Caller as User } from '../../shared/access/caller.ts';
import { CLAIM_KEY, parseClaim } from '../../shared/access/claim.ts';
import type { Clock, Timer } from '../../shared/clock.ts';
import { isShoalError, ShoalError } from '../../shared/errors.ts';
import { sameValue } from '../../shared/model/equal.ts';
import type { Caller } from '../../shared/rpc/caller.ts';
import { callerOf } from '../access/callers.ts';
import { checkCall, RIGHTS } from '../control/rights.ts';
import { unknownNode } from '../model/unknown-node.ts';
import type { Consensus } from '../raft/client/consensus.ts';
import type { ChangeBatch, WatchableStore } from '../store/types.ts';
import { type CallerKind, judge, type MethodPath, type Verdict } from './authorisation.ts';

/** What of a call tells who makes it. */
export type CallOrigin = Readonly<{
  caller: Caller | undefined;
  metadata: (key: string) => string | undefined;
  signal: AbortSignal;
}>;

/** Set by a manager that sends a call on to the leader: its own node id, and that of the caller. */
export const FORWARDED_BY = 'shoal-forwarded';
export const FORWARDED_FOR = 'shoal-forwarded-for';

export type Admitted = Readonly<{
  as: CallerKind;
  /** Node in whose name the call is made; '' when it is not known. */
  nodeId: string;
  /** Another manager sent the call on: it goes no further. */
  isForwarded: boolean;
  /** In whose name the node calls, with the rights of now: its own where it says nothing. */
  user: User;
}>;

export type GuardDeps = Readonly<{
  store: Pick<WatchableStore, 'get' | 'byName' | 'count' | 'cluster' | 'onCommit'>;
  consensus: Pick<Consensus, 'readBarrier'>;
  clusterId: string;
  clock: Pick<Clock, 'now' | 'after'>;
}>;

/** A stream that was let begin. */
type OpenStream = Readonly<{
  path: MethodPath;
  caller: Caller;
  revoked: AbortController;
}>;
/** One in the name of a user, by what that claimed. */
type UserStream = Readonly<{ claim: string; user: User; revoked: AbortController }>;

/** Stands before every method. */
export class Guard {
  readonly #deps: GuardDeps;
  /** By node; only what comes over the network. */
  readonly #open = new Map<string, Set<OpenStream>>();
  readonly #ofUsers = new Set<UserStream>();

  constructor(deps: GuardDeps) {
    this.#deps = deps;
    deps.store.onCommit((batch) => this.#committed(batch));
  }

  /** Throws ShoalError `unauthenticated` or `permission-denied`. */
  async admit(path: MethodPath, origin: CallOrigin): Promise<Admitted> {
    const { consensus } = this.#deps;
    const { caller } = origin;
    let verdict = this.#judge(path, caller);
    if (verdict.kind === 'node-unknown') {
      // A node that has just joined at the leader may be ahead of this replica.
      await consensus.readBarrier(origin.signal);
      verdict = this.#judge(path, caller);
    }
    const refusal = this.#refusalOf(verdict);
    if (refusal !== undefined || verdict.kind !== 'allowed') throw refusal;
    const by = origin.metadata(FORWARDED_BY);
    // Only a manager can speak for another node: it could have signed its certificate.
    const isForwarded = by !== undefined && verdict.as === 'manager';
    const nodeId = isForwarded ? (origin.metadata(FORWARDED_FOR) ?? '') : (caller?.nodeId ?? '');
    const user = await this.#userOf(path, origin);
    return { as: verdict.as, nodeId, isForwarded, user };
  }

  /** A host may claim any identity for its call: that only takes rights away from it. */
  async #userOf(path: MethodPath, origin: CallOrigin): Promise<User> {
    const { store, clock, consensus } = this.#deps;
    const text = isJudged(path) ? origin.metadata(CLAIM_KEY) : undefined;
    if (text === undefined) return callerOf(store, undefined, clock.now());
    const claim = parseClaim(text);
    const judge = () => {
      const user = callerOf(store, claim, clock.now());
      if (isJudged(path)) checkCall(user, path);
      return user;
    };
    try {
      return judge();
    } catch (error) {
      // A user or a right that is new may be ahead of this replica.
      if (!isShoalError(error)) throw error;
      await consensus.readBarrier(origin.signal);
      return judge();
    }
  }

  /**
   * For a stream that was admitted: `signal` aborts, with what the caller is to be told, when it would not be any
   * more: its node was removed, or is no manager now. `release` when the stream ends.
   */
  follow(path: MethodPath, origin: Pick<CallOrigin, 'caller' | 'metadata'>, user: User) {
    const { caller } = origin;
    const revoked = new AbortController();
    const { signal } = revoked;
    if (user.way !== 'socket') {
      const stream = { claim: origin.metadata(CLAIM_KEY) ?? '', user, revoked };
      this.#ofUsers.add(stream);
      this.#checkUser(stream); // The user may have changed since the call was admitted.
      const cancel = this.#closeAtExpiry(stream);
      const release = () => {
        cancel();
        this.#ofUsers.delete(stream);
      };
      return { signal, release };
    }
    if (caller === undefined || caller.local) return { signal, release: () => undefined };
    const stream: OpenStream = { path, caller, revoked };
    const streams = this.#open.get(caller.nodeId) ?? new Set();
    this.#open.set(caller.nodeId, streams.add(stream));
    this.#check(stream); // it may have been removed since it was admitted
    const release = () => {
      streams.delete(stream);
      if (streams.size === 0) this.#open.delete(caller.nodeId);
    };
    return { signal, release };
  }

  /** The expiry of a token or session changes nothing in the store, so it needs a timer. Returns a function that cancels it. */
  #closeAtExpiry(stream: UserStream): () => void {
    const { store, clock } = this.#deps;
    const expiresAtMs = store.get('credential', stream.user.credentialId)?.expiresAtMs ?? 0;
    let timer: Timer | undefined;
    const wait = () => {
      if (expiresAtMs === 0 || stream.revoked.signal.aborted) return;
      timer = clock.after(Math.min(expiresAtMs - clock.now(), EXPIRY_CHECK_MS), () => {
        this.#checkUser(stream);
        wait();
      });
    };
    wait();
    return () => timer?.cancel();
  }

  #committed({ changes }: ChangeBatch): void {
    if (this.#ofUsers.size > 0 && changes.some(({ table }) => USER_TABLES.has(table))) {
      for (const stream of this.#ofUsers) this.#checkUser(stream);
    }
    if (this.#open.size === 0) return;
    for (const { table, object } of changes) {
      if (table !== 'node') continue;
      for (const stream of this.#open.get(object.id) ?? []) this.#check(stream);
    }
  }

  #check({ path, caller, revoked }: OpenStream): void {
    const refusal = this.#refusalOf(this.#judge(path, caller));
    if (refusal !== undefined) revoked.abort(refusal);
  }

  /** Rights that changed count for streams that are open, too. */
  #checkUser({ claim, user, revoked }: UserStream): void {
    const { store, clock } = this.#deps;
    try {
      if (sameValue(callerOf(store, parseClaim(claim), clock.now()), user)) return;
      revoked.abort(new ShoalError('permission-denied', 'your rights have changed: connect again'));
    } catch (error) {
      revoked.abort(error);
    }
  }

  #judge(path: MethodPath, caller: Caller | undefined): Verdict {
    const { store, clusterId } = this.#deps;
    return judge(path, caller, caller && store.get('node', caller.nodeId), clusterId);
  }

  #refusalOf(verdict: Verdict): ShoalError | undefined {
    if (verdict.kind === 'refused') return verdict.error;
    return verdict.kind === 'node-unknown'
      ? unknownNode(this.#deps.store, verdict.nodeId)
      : undefined;
  }
}

/** Longest timer for an expiry. The wall clock can step, and timers overflow after 24 days. */
const EXPIRY_CHECK_MS = 60_000;

const USER_TABLES: ReadonlySet<string> = new Set(['user', 'credential']);

function isJudged(path: MethodPath): path is keyof typeof RIGHTS {
  return Object.hasOwn(RIGHTS, path);
}
