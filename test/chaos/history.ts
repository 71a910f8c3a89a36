import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { RegisterOperation } from '../sim/linearizability/register.ts';

/** One client call in the checker's format, with details for debugging. */
export type Call = RegisterOperation & {
  readonly host: string;
  /** Version of the object, if the response included it. */
  readonly version?: number;
  /** Why the outcome is unknown. */
  readonly why?: string;
};

/** Records the calls of a run in memory and in a JSON Lines file, which survives a crash of the run. */
export class History {
  readonly calls: Call[] = [];
  /** Number of calls that are known to have had no effect, by reason. */
  readonly refused = new Map<string, number>();
  readonly file: string;
  readonly #startedAt = performance.now();
  #lines: string[] = [];

  constructor(file: string) {
    this.file = file;
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, '');
  }

  /** Returns the monotonic time since the start of the run in milliseconds, with microsecond precision. */
  now(): number {
    return Math.round((performance.now() - this.#startedAt) * 1_000) / 1_000;
  }

  /** Returns the number of acknowledged writes. */
  wonCount(): number {
    return this.calls.filter(({ input, output }) => input.kind === 'cas' && output === 1).length;
  }

  add(call: Call): void {
    this.calls.push(call);
    this.#write(call);
  }

  refuse(host: string, why: string): void {
    this.refused.set(why, (this.refused.get(why) ?? 0) + 1);
    this.#write({ refused: why, host, at: this.now() });
  }

  fault(what: string): void {
    this.#write({ fault: what, at: this.now() });
    this.flush();
  }

  flush(): void {
    appendFileSync(this.file, this.#lines.join(''));
    this.#lines = [];
  }

  /** JSON has no Infinity, so that value is written as null. */
  #write(line: object): void {
    this.#lines.push(`${JSON.stringify(line)}\n`);
    if (this.#lines.length >= 200) this.flush();
  }
}
