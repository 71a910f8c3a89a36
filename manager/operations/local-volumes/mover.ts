import { Limiter } from '../../../shared/async/limiter.ts';
import { sleep } from '../../../shared/clock.ts';
import { MovePhase } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../../shared/ids.ts';
import { locationActions } from '../../model/volumes/locations/records.ts';
import { setOfLocation, type VolumeSet } from '../../model/volumes/locations/volume-set.ts';
import { fitsAtHome, MoveDriver, type MoverDeps, reachSources } from './move.ts';
import { begun, dropped, nextStep, withProblem } from './step.ts';
import { advance, type Outcome } from './transfer.ts';

const CHECK_MS = 500;
/** A task has to stay unschedulable for this long before its data moves, because capacity often becomes free. */
const SETTLE_MS = 10_000;
const CONCURRENT_COPIES = 4;

/** Begins and ends the moves of volume sets, and advances them. */
export class Mover {
  readonly #deps: MoverDeps;
  readonly #limits = { copies: new Limiter(CONCURRENT_COPIES), choices: new Limiter(1) };

  constructor(deps: MoverDeps) {
    this.#deps = deps;
  }

  /** Performs the next step for the set of a record. Throws if a write to the store fails. */
  async step(id: string, signal: AbortSignal): Promise<Outcome> {
    const set = this.#setOf(id);
    if (set === undefined) return 'done';
    const step = nextStep(this.#deps.store, set);
    switch (step.kind) {
      case 'idle':
        return 'done';
      case 'drop':
        await this.#write(dropped(this.#deps.store, set, 'the source node was removed'), signal);
        return 'again';
      case 'end':
        return await this.#end(id, signal);
      case 'consider':
        return await this.#consider(id, signal);
      case 'begin':
        await this.#begin(set, step.problem, signal);
        return step.problem === '' ? 'again' : 'later';
      case 'wait':
        await this.#write(locationActions(withProblem(set, step.problem)), signal);
        return 'done';
      default:
        return await advance(this.#deps, new MoveDriver(this.#deps, id, this.#limits), {}, signal);
    }
  }

  /**
   * Ends a move that is no longer needed, once its sources have responded. A pass fails long before a lost source is marked
   * as down, and only the move keeps the policy `prefer` from starting the tasks without their data.
   */
  async #end(id: string, signal: AbortSignal): Promise<Outcome> {
    const set = this.#setOf(id);
    if (set === undefined) return 'done';
    // The tasks must be able to restart on the source in the meantime.
    if (set.locations.some(({ move }) => move && move.phase !== MovePhase.WAITING)) {
      await this.#begin(set, '', signal);
      return 'again';
    }
    await reachSources(this.#deps, set, signal);
    await this.#write(dropped(this.#deps.store, set, ''), signal);
    return 'again';
  }

  async #consider(id: string, signal: AbortSignal): Promise<Outcome> {
    const stuckSet = () => {
      const set = this.#setOf(id);
      return set && nextStep(this.#deps.store, set).kind === 'consider' ? set : undefined;
    };
    for (let waitedMs = 0; stuckSet() && waitedMs < SETTLE_MS; waitedMs += CHECK_MS)
      await sleep(this.#deps.clock, CHECK_MS, signal);
    const set = stuckSet();
    if (set === undefined) return 'again';
    if (fitsAtHome(this.#deps, set)) return 'later';
    await this.#begin(set, '', signal);
    return 'again';
  }

  #begin(set: VolumeSet, problem: string, signal: AbortSignal): Promise<void> {
    return this.#write(begun(this.#deps.store, set, newId(this.#deps.random), problem), signal);
  }

  async #write(actions: readonly StoreAction[], signal: AbortSignal): Promise<void> {
    if (actions.length > 0) await this.#deps.writer.write(actions, signal);
  }

  #setOf(id: string): VolumeSet | undefined {
    const location = this.#deps.store.get('location', id);
    return location && setOfLocation(this.#deps.store, location);
  }
}
