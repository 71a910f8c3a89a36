/**
 * A linearizability checker. Like Porcupine, it uses the search of Wing and Gong (1993) with Lowe's memoization of
 * visited configurations (2017). The search is exponential in the worst case, so it has a step limit and can return
 * `undecided`.
 */

/** One call as its client observed it. All times come from a single total order of the run's events. */
export type Operation<Input, Output> = Readonly<{
  /** The calling client. Used only in reports. */
  client: number;
  input: Input;
  /** Undefined if no response arrived. */
  output: Output | undefined;
  call: number;
  /** Infinity if the outcome is unknown. The call can then take effect at any later time, or never. */
  return: number;
}>;

/** The sequential specification of the object. */
export type Model<State, Input, Output> = Readonly<{
  initial: State;
  /** Partitions the history. Calls in different partitions are independent and are checked separately. */
  partOf: (input: Input) => number | string;
  /** Returns the next state, or undefined if the input cannot produce this output in this state. */
  step: (state: State, input: Input, output: Output | undefined) => State | undefined;
  /** Returns a key that is equal if and only if the states are equal. */
  keyOf: (state: State) => number | string;
  /** Reports whether a call with this output never changes the state. */
  isIdle: (input: Input, output: Output | undefined) => boolean;
  /**
   * Groups equivalent calls of unknown outcome. The search only tries the earliest call of a class, because it can take
   * the place of any of the others.
   */
  classOf?: (input: Input) => number | string;
  /**
   * Returns the key of the only state in which the call can have this output, if there is exactly one. Provide this
   * only if states never recur, because the search then requires all observers of a state to come before the next
   * change.
   */
  seenBy?: (input: Input, output: Output | undefined) => number | string | undefined;
}>;

export type Verdict<Input, Output> =
  | Readonly<{ kind: 'linearizable' }>
  /**
   * `part` has no valid order. `longest` is the longest valid prefix found, and `stuck` lists the calls that could not
   * follow it.
   */
  | Readonly<{
      kind: 'illegal';
      part: number | string;
      longest: readonly Operation<Input, Output>[];
      stuck: readonly Operation<Input, Output>[];
    }>
  | Readonly<{ kind: 'undecided'; part: number | string }>;

/** Default step limit per partition, which takes about 0.1 s. */
const MAX_STEPS = 500_000;

/** Checks every partition. An `illegal` partition takes precedence over an `undecided` one. */
export function checkHistory<State, Input, Output>(
  history: readonly Operation<Input, Output>[],
  model: Model<State, Input, Output>,
  maxSteps: number = MAX_STEPS,
): Verdict<Input, Output> {
  const parts = new Map<number | string, Operation<Input, Output>[]>();
  for (const operation of history) {
    const part = model.partOf(operation.input);
    const list = parts.get(part);
    if (list === undefined) parts.set(part, [operation]);
    else list.push(operation);
  }
  let undecided: number | string | undefined;
  for (const [part, operations] of parts) {
    const search = new Search(operations, model);
    switch (search.run(maxSteps)) {
      case 'linearizable':
        break;
      case 'undecided':
        undecided ??= part;
        break;
      case 'illegal':
        return { kind: 'illegal', part, longest: search.longest, stuck: search.stuck() };
    }
  }
  return undecided === undefined
    ? { kind: 'linearizable' }
    : { kind: 'undecided', part: undecided };
}

const HEAD = 0;
/** A call in the order under construction. If `sure` is true, backtracking does not need to try alternatives to it. */
type Taken<State> = Readonly<{ event: number; before: State; sure: boolean }>;
const WORD_BITS = 32;

/**
 * A backtracking search over a doubly linked list of events in time order. The events are the calls, and the returns of
 * calls with a known outcome. Any call before the first return can be linearized next. Taking a call removes it and its
 * return from the list, and backtracking reinserts them.
 */
class Search<State, Input, Output> {
  longest: Operation<Input, Output>[] = [];
  readonly #model: Model<State, Input, Output>;
  readonly #operations: readonly Operation<Input, Output>[];
  /**
   * Indexed by event, where 0 is the list head. `#returnOf` has the return event of each call, or 0 if there is none.
   */
  readonly #operationOf: Int32Array;
  readonly #returnOf: Int32Array;
  readonly #next: Int32Array;
  readonly #previous: Int32Array;
  readonly #taken: Uint32Array;
  /** For each operation, the operation of the same class that must be taken first, or -1. */
  readonly #firstOfClass: Int32Array;
  /** For each operation, the only state that it can have observed. */
  readonly #seen: (number | string | undefined)[];
  /** For each state, the number of remaining calls that must observe it. */
  readonly #viewers = new Map<number | string, number>();
  #takenHash = 0;
  /** Number of returns that are still in the list. */
  #open = 0;
  /** Visited configurations (the set of taken operations and the resulting state), by hash. */
  readonly #tried = new Map<number, { taken: Uint32Array; key: number | string }[]>();

  constructor(operations: readonly Operation<Input, Output>[], model: Model<State, Input, Output>) {
    this.#operations = operations;
    this.#model = model;
    const events: { at: number; operation: number; isReturn: boolean }[] = [];
    for (const [operation, { call, return: end }] of operations.entries()) {
      if (!(call <= end)) throw new RangeError(`operation ${operation} returns before its call`);
      events.push({ at: call, operation, isReturn: false });
      if (end < Number.POSITIVE_INFINITY) events.push({ at: end, operation, isReturn: true });
    }
    // At equal times, calls sort before returns, so operations that touch count as concurrent.
    events.sort((a, b) => a.at - b.at || Number(a.isReturn) - Number(b.isReturn));
    const size = events.length + 1;
    this.#operationOf = new Int32Array(size);
    this.#returnOf = new Int32Array(size);
    this.#next = new Int32Array(size);
    this.#previous = new Int32Array(size);
    this.#taken = new Uint32Array(Math.ceil(operations.length / WORD_BITS));
    const callOf = new Int32Array(operations.length);
    for (const [i, { operation, isReturn }] of events.entries()) {
      const event = i + 1;
      this.#operationOf[event] = isReturn ? -1 : operation;
      if (isReturn) {
        this.#returnOf[callOf[operation] ?? 0] = event;
        this.#open++;
      } else callOf[operation] = event;
      this.#previous[event] = event - 1;
      this.#next[event - 1] = event;
    }
    this.#next[size - 1] = HEAD;
    this.#firstOfClass = this.#chainClasses();
    this.#seen = operations.map(({ input, output, return: end }) =>
      end < Number.POSITIVE_INFINITY ? this.#model.seenBy?.(input, output) : undefined,
    );
    for (const key of this.#seen) {
      if (key !== undefined) this.#viewers.set(key, (this.#viewers.get(key) ?? 0) + 1);
    }
  }

  #chainClasses(): Int32Array {
    const chain = new Int32Array(this.#operations.length).fill(-1);
    const { classOf } = this.#model;
    if (classOf === undefined) return chain;
    const last = new Map<number | string, number>();
    const byCall = [...this.#operations.entries()].sort(([, a], [, b]) => a.call - b.call);
    for (const [operation, one] of byCall) {
      if (one.return < Number.POSITIVE_INFINITY) continue;
      const name = classOf(one.input);
      chain[operation] = last.get(name) ?? -1;
      last.set(name, operation);
    }
    return chain;
  }

  run(maxSteps: number): 'linearizable' | 'illegal' | 'undecided' {
    const path: Taken<State>[] = [];
    let state = this.#model.initial;
    let event = this.#next[HEAD] ?? HEAD;
    // Calls with an unknown outcome can remain, because they may never have taken effect.
    for (let steps = 0; this.#open > 0; steps++) {
      if (steps >= maxSteps) return 'undecided';
      if (event === this.#next[HEAD]) {
        const idle = this.#idle(state);
        if (idle !== HEAD) {
          this.#flip(this.#operationOf[idle] ?? 0);
          this.#take(path, { event: idle, before: state, sure: true });
          event = this.#next[HEAD] ?? HEAD;
          continue;
        }
      }
      const operation = this.#operationOf[event] ?? -1;
      if (operation >= 0) {
        const after = this.#after(operation, state, path.at(-1));
        if (after !== undefined && this.#isNew(operation, after)) {
          this.#take(path, { event, before: state, sure: false });
          state = after;
          event = this.#next[HEAD] ?? HEAD;
        } else event = this.#next[event] ?? HEAD;
        continue;
      }
      // The search reached the return of a call that it has not taken, so it must backtrack.
      if (path.length > this.longest.length) this.#keepLongest(path);
      const wrong = this.#backToChoice(path);
      if (wrong === undefined) return 'illegal';
      state = wrong.before;
      event = this.#next[wrong.event] ?? HEAD;
    }
    return 'linearizable';
  }

  /**
   * Returns a call that can come next and never changes the state, or HEAD if there is none. Taking such a call
   * immediately is always safe. That is not true of a write of the current value, which may be needed later to restore
   * that value.
   */
  #idle(state: State): number {
    let event = this.#next[HEAD] ?? HEAD;
    for (;;) {
      const operation = this.#operationOf[event] ?? -1;
      if (operation < 0) return HEAD;
      if ((this.#returnOf[event] ?? 0) !== 0) {
        const { input, output } = this.#operations[operation] as Operation<Input, Output>;
        const mayCome = this.#model.step(state, input, output) !== undefined;
        if (mayCome && this.#model.isIdle(input, output)) return event;
      }
      event = this.#next[event] ?? HEAD;
    }
  }

  /** Returns the state after taking a call, or undefined if the call is illegal here or can be pruned. */
  #after(operation: number, state: State, last: Taken<State> | undefined): State | undefined {
    const first = this.#firstOfClass[operation] ?? -1;
    if (first >= 0 && !this.#isTaken(first)) return undefined;
    const { input, output } = this.#operations[operation] as Operation<Input, Output>;
    const after = this.#model.step(state, input, output);
    if (after === undefined || this.#viewers.size === 0) return after;
    const key = this.#model.keyOf(state);
    if (this.#model.keyOf(after) === key) return after;
    // Taking an optional call that leads to an unobserved state is useful only if a read-only call follows it.
    const isDetour = last !== undefined && (this.#returnOf[last.event] ?? 0) === 0;
    if (isDetour && !this.#viewers.has(key)) return undefined;
    const isOpen = this.#operations[operation]?.return === Number.POSITIVE_INFINITY;
    if (isOpen && !this.#viewers.has(this.#model.keyOf(after)) && this.#idle(after) === HEAD) {
      return undefined;
    }
    const others = (this.#viewers.get(key) ?? 0) - (this.#seen[operation] === key ? 1 : 0);
    return others > 0 ? undefined : after; // The remaining observers could never see this state again.
  }

  #take(path: Taken<State>[], taken: Taken<State>): void {
    path.push(taken);
    this.#lift(taken.event);
    this.#countViewer(taken.event, -1);
  }

  #backToChoice(path: Taken<State>[]): Taken<State> | undefined {
    for (;;) {
      const last = path.pop();
      if (last === undefined) return undefined;
      this.#flip(this.#operationOf[last.event] ?? 0);
      this.#unlift(last.event);
      this.#countViewer(last.event, 1);
      if (!last.sure) return last;
    }
  }

  #countViewer(event: number, change: number): void {
    const key = this.#seen[this.#operationOf[event] ?? 0];
    if (key !== undefined) this.#viewers.set(key, (this.#viewers.get(key) ?? 0) + change);
  }

  stuck(): Operation<Input, Output>[] {
    const done = new Set(this.longest);
    const rest = this.#operations.filter((operation) => !done.has(operation));
    const firstReturn = Math.min(...rest.map((operation) => operation.return));
    return rest.filter(({ call }) => call <= firstReturn);
  }

  #keepLongest(path: readonly Taken<State>[]): void {
    this.longest = path.map(
      ({ event }) => this.#operations[this.#operationOf[event] ?? 0] as Operation<Input, Output>,
    );
  }

  #isTaken(operation: number): boolean {
    return ((this.#taken[operation >>> 5] ?? 0) & (1 << (operation & (WORD_BITS - 1)))) !== 0;
  }

  /**
   * Marks the operation as taken, unless that configuration has already been visited, in which case it returns false.
   */
  #isNew(operation: number, after: State): boolean {
    this.#flip(operation);
    const key = this.#model.keyOf(after);
    const known = this.#tried.get(this.#takenHash);
    if (known === undefined) {
      this.#tried.set(this.#takenHash, [{ taken: this.#taken.slice(), key }]);
      return true;
    }
    for (const one of known) {
      if (one.key === key && equal(one.taken, this.#taken)) {
        this.#flip(operation);
        return false;
      }
    }
    known.push({ taken: this.#taken.slice(), key });
    return true;
  }

  #flip(operation: number): void {
    const word = operation >>> 5;
    this.#taken[word] = (this.#taken[word] ?? 0) ^ (1 << (operation & (WORD_BITS - 1)));
    this.#takenHash ^= scrambled(operation); // XOR is independent of the order and is its own inverse.
  }

  #lift(call: number): void {
    this.#unlink(call);
    const end = this.#returnOf[call] ?? 0;
    if (end === 0) return;
    this.#unlink(end);
    this.#open--;
  }

  /** Reverses `#lift` in the opposite order, so that each event is relinked to its original neighbors. */
  #unlift(call: number): void {
    const end = this.#returnOf[call] ?? 0;
    if (end !== 0) {
      this.#relink(end);
      this.#open++;
    }
    this.#relink(call);
  }

  #unlink(event: number): void {
    const before = this.#previous[event] ?? HEAD;
    const after = this.#next[event] ?? HEAD;
    this.#next[before] = after;
    if (after !== HEAD) this.#previous[after] = before;
  }

  #relink(event: number): void {
    const after = this.#next[event] ?? HEAD;
    this.#next[this.#previous[event] ?? HEAD] = event;
    if (after !== HEAD) this.#previous[after] = event;
  }
}

function equal(a: Uint32Array, b: Uint32Array): boolean {
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** Spreads small numbers over 32 bits, using the finalizer of MurmurHash3. */
function scrambled(value: number): number {
  let mixed = (value + 0x9e3779b9) | 0;
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return mixed ^ (mixed >>> 16);
}
