/** The state of the direct path to a peer. */
export type PathState = 'unknown' | 'up' | 'down';

/** Number of lost probes in a row after which a path is down. On a link that loses 1 %, that is rare enough. */
const MISSES_TO_FAIL = 4;
/** Number of answers in a row after which a path that was down is up. */
const ANSWERS_TO_RECOVER = 3;
/** Number of peers that each round probes in turn, so that the cost of a round does not grow with the cluster. */
const ROUTINE_PROBES = 32;
/** Maximum number of further probes per round, for the paths whose state is unknown or may be changing. */
const URGENT_PROBES = 224;

/** `streak` counts the latest results that contradict the state. */
type Path = { key: string; state: PathState; streak: number };

/** Derives the state of each direct path from the results of probes. Peers are identified by their mesh number. */
export class PathMonitor {
  /** The order is that of the next routine probes. */
  readonly #paths = new Map<number, Path>();

  /** Sets the public key of each peer to probe. A peer with a new key starts with an unknown state. */
  setPeers(keys: ReadonlyMap<number, string>): void {
    for (const [number, { key }] of this.#paths) {
      if (keys.get(number) !== key) this.#paths.delete(number);
    }
    for (const [number, key] of keys) {
      if (!this.#paths.has(number)) this.#paths.set(number, { key, state: 'unknown', streak: 0 });
    }
  }

  stateOf(number: number): PathState {
    return this.#paths.get(number)?.state ?? 'unknown';
  }

  /** Returns the peers to probe in the next round. */
  nextRound(): number[] {
    const paths = [...this.#paths];
    const routine = paths.splice(0, ROUTINE_PROBES);
    for (const [number, path] of routine) {
      this.#paths.delete(number);
      this.#paths.set(number, path);
    }
    const urgent = paths.filter(([, { state, streak }]) => state === 'unknown' || streak > 0);
    return [...routine, ...urgent.slice(0, URGENT_PROBES)].map(([number]) => number);
  }

  /** Records the result of a probe. Returns true if the state of the path has changed. */
  record(number: number, isAnswered: boolean): boolean {
    const path = this.#paths.get(number);
    if (path === undefined) return false;
    const result = isAnswered ? 'up' : 'down';
    path.streak = path.state === result ? 0 : path.streak + 1;
    const answers = path.state === 'unknown' ? 1 : ANSWERS_TO_RECOVER;
    if (path.streak < (isAnswered ? answers : MISSES_TO_FAIL)) return false;
    path.state = result;
    path.streak = 0;
    return true;
  }
}
