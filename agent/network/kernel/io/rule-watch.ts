import { createInterface } from 'node:readline';
import { doubledMs } from '../../../../shared/async/backoff.ts';
import type { Clock, Timer } from '../../../../shared/clock.ts';
import { type ChildProcess, startProcess } from '../../../../shared/io/run-program.ts';
import type { Log } from '../../../../shared/log.ts';
import { BRIDGE_TABLE, HOST_TABLE, MESH_TABLE } from '../../model/names.ts';
import { RuleChanges } from '../rule-changes.ts';

const RETRY = { firstMs: 1_000, lastMs: 600_000 };

/**
 * Reports changes that other programs make to the host's firewall. A small child process receives the kernel's
 * notifications. If that process fails, changes are only detected by the check that runs once a minute.
 */
export class RuleWatch extends RuleChanges {
  readonly #program: string;
  readonly #clock: Clock;
  readonly #log: Log;
  #child: ChildProcess | undefined;
  #retry: Timer | undefined;
  #failures = 0;

  constructor(deps: Readonly<{ program: string; clock: Clock; log: Log }>) {
    super(deps.clock);
    this.#program = deps.program;
    this.#clock = deps.clock;
    this.#log = deps.log;
    this.#start();
  }

  override close(): void {
    super.close();
    this.#retry?.cancel();
    const child = this.#child;
    this.#child = undefined;
    child?.kill();
  }

  #start(): void {
    const child = startProcess(this.#program, [HOST_TABLE, BRIDGE_TABLE, MESH_TABLE], {
      env: {},
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    this.#child = child;
    let reason = '';
    child.on('error', (error) => {
      reason = error.message;
    });
    child.stderr.on('data', (chunk) => {
      reason = String(chunk).trim();
    });
    createInterface({ input: child.stdout }).on('line', (line) => {
      this.#failures = 0;
      if (line === 'lost' || line === 'changed') this.notice(line);
    });
    child.on('close', () => {
      if (this.#child !== child) return; // close() stopped the child process, so do not restart it.
      this.#failures += 1;
      if (this.#failures === 1) {
        this.#log.warn('cannot watch firewall changes, polling once a minute instead', { reason });
      }
      this.#retry = this.#clock.after(doubledMs(this.#failures, RETRY), () => this.#start());
    });
  }
}
