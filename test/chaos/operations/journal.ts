import { appendFileSync, writeFileSync } from 'node:fs';
import { messageOf } from '../../../shared/errors.ts';

/** Records everything that happens in a run as JSON Lines. Times are those of the wall clock, as in the daemons' logs. */
export class Journal {
  /** The violations and unexpected errors. Each one fails the run. */
  readonly problems: string[] = [];
  readonly #file: string;
  readonly #tell: (line: string) => void;

  constructor(file: string, tell: (line: string) => void) {
    this.#file = file;
    this.#tell = tell;
    writeFileSync(file, '');
  }

  now(): number {
    return Date.now();
  }

  record(entry: object): void {
    appendFileSync(this.#file, `${JSON.stringify({ at: new Date(), ...entry })}\n`);
  }

  /** Records a line and prints it. */
  progress(line: string): void {
    this.record({ progress: line });
    this.#tell(`${timeOf(this.now())} ${line}`);
  }

  fault(what: string): void {
    this.progress(`fault: ${what}`);
  }

  problem(text: string): void {
    this.problems.push(`${timeOf(this.now())} ${text}`);
    this.progress(`PROBLEM: ${text}`);
  }

  /** Runs `work`, and records its error as a problem so that the run can continue. Cancellation is not a problem. */
  async guard(what: string, signal: AbortSignal, work: () => Promise<unknown>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (!signal.aborted) this.problem(`${what}: ${messageOf(error)}`);
    }
  }
}

export function timeOf(atMs: number): string {
  return new Date(atMs).toISOString().slice(11, 19);
}
