import { messageOf } from '../../../shared/errors.ts';
import type { SeededRandom } from '../../sim/random.ts';
import type { Nemesis } from '../nemesis.ts';
import { type Admin, Refusal } from './admin.ts';
import type { OperatedHosts } from './hosts.ts';
import type { Journal } from './journal.ts';
import type { OperationKind, OperationRecord } from './verdict.ts';
import type { Workload } from './workload.ts';

export type Context = Readonly<{
  admin: Admin;
  hosts: OperatedHosts;
  journal: Journal;
  nemesis: Nemesis;
  workload: Workload;
  /** The directory of the Compose files, the images and the backups. */
  directory: string;
  /** The time at which the last drain of each host ended. It is infinite during a drain. */
  drainedUntilMs: Map<string, number>;
  signal: AbortSignal;
}>;

/**
 * Performs an operation, checks that it has happened, and returns a description. Throws a `Refusal` if a command reports
 * an error. Any other error fails the run.
 */
export type Operation = (random: SeededRandom) => Promise<string>;

/** Operations that run one after another. The operations of different lanes overlap. */
export type Lane = Readonly<{
  operations: readonly (readonly [OperationKind, Operation])[];
  /** The average pause between two operations. */
  pauseMs: number;
}>;

/** Maximum number of attempts in a row at a kind of operation that has never completed. */
const MAX_ATTEMPTS = 3;

/** Performs the operations of the lanes, and records their outcomes. */
export class Operator {
  readonly records: OperationRecord[] = [];
  /** The operations in progress. */
  readonly active = new Set<OperationKind>();
  readonly #context: Context;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Starts operations until `endMs`. They are drawn without replacement, so that every kind gets its turn. */
  async runLane({ operations, pauseMs }: Lane, random: SeededRandom, endMs: number): Promise<void> {
    for (let delayMs = random.between(0, pauseMs / 2); ; ) {
      for (const [kind, operation] of random.shuffled(operations)) {
        const own = random.fork();
        if (Date.now() + delayMs >= endMs) return;
        await this.#context.admin.pause(delayMs);
        for (let attempt = 1; ; attempt++) {
          await this.#perform(kind, operation, own);
          const isDue = !this.records.some(
            (one) => one.kind === kind && one.outcome === 'completed',
          );
          if (!isDue || attempt === MAX_ATTEMPTS || Date.now() + pauseMs / 4 >= endMs) break;
          await this.#context.admin.pause(pauseMs / 4);
        }
        delayMs = random.between(0, 2 * pauseMs);
      }
    }
  }

  async #perform(kind: OperationKind, operation: Operation, random: SeededRandom): Promise<void> {
    const { journal, signal } = this.#context;
    const startMs = Date.now();
    const took = () => `${Math.round((Date.now() - startMs) / 1_000)} s`;
    journal.progress(
      `${kind} started${this.active.size > 0 ? ` during: ${[...this.active].join(', ')}` : ''}`,
    );
    this.active.add(kind);
    try {
      const description = await operation(random);
      this.records.push({ kind, outcome: 'completed' });
      journal.progress(`${kind} completed in ${took()}: ${description}`);
    } catch (error) {
      signal.throwIfAborted();
      const isRefusal = error instanceof Refusal;
      this.records.push({ kind, outcome: isRefusal ? 'refused' : 'wrong' });
      if (isRefusal) journal.progress(`${kind} refused after ${took()}: ${error.message}`);
      else journal.problem(`${kind} went wrong after ${took()}: ${messageOf(error)}`);
    } finally {
      this.active.delete(kind);
    }
  }
}

/** Throws unless the result that a command has reported is true. */
export function verify(isTrue: boolean, otherwise: string): void {
  if (!isTrue) throw new Error(`success was reported, but ${otherwise}`);
}
