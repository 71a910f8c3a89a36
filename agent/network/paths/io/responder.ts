import { Backoff } from '../../../../shared/async/backoff.ts';
import type { Clock, Timer } from '../../../../shared/clock.ts';
import { type ChildProcess, startProcess } from '../../../../shared/io/run-program.ts';
import type { Log } from '../../../../shared/log.ts';
import { TOOL_ENV } from '../../kernel/io/run.ts';
import { VXLAN_LINK } from '../../model/names.ts';

const RESTART = { firstMs: 100, lastMs: 30_000 };
/** Time that a new process is allowed for opening its socket. */
const START_MS = 2_000;

/** The command that starts `shoal-responder` beside the containers, so that it outlives shoald. */
export type ResponderCommand = (args: readonly string[]) => readonly [string, ...string[]];

/** Keeps `shoal-responder` running. The process replaces that of an earlier shoald, and exits with its network. */
export class Responder {
  readonly #deps: Readonly<{ command: ResponderCommand; clock: Clock; log: Log }>;
  readonly #backoff = new Backoff(RESTART);
  #netnsPath: string | undefined;
  #child: ChildProcess | undefined;
  #startedMs = 0;
  #restart: Timer | undefined;

  constructor(deps: Readonly<{ command: ResponderCommand; clock: Clock; log: Log }>) {
    this.#deps = deps;
  }

  get netnsPath(): string | undefined {
    return this.#netnsPath;
  }

  /** Whether other hosts can expect the process to answer. */
  get isRunning(): boolean {
    return this.#child !== undefined && this.#deps.clock.monotonicMs() - this.#startedMs > START_MS;
  }

  /** Sets the namespace of the network to answer on. With undefined, the process is no longer restarted. */
  setNamespace(netnsPath: string | undefined): void {
    if (netnsPath === this.#netnsPath) return;
    this.#netnsPath = netnsPath;
    this.#restart?.cancel();
    this.#child = undefined;
    if (netnsPath !== undefined) this.#start(netnsPath);
  }

  #start(netnsPath: string): void {
    const { command, clock, log } = this.#deps;
    const [program, ...args] = command([netnsPath, VXLAN_LINK]);
    this.#startedMs = clock.monotonicMs();
    const child = startProcess(program, args, {
      detached: true,
      stdio: ['ignore', 'ignore', 'inherit'],
      env: TOOL_ENV,
    });
    child.unref();
    this.#child = child;
    const restart = (failure: string | undefined) => {
      if (this.#child !== child) return;
      this.#child = undefined;
      if (failure !== undefined) log.warn('shoal-responder exited, restarting', { failure });
      if (clock.monotonicMs() - this.#startedMs > RESTART.lastMs) this.#backoff.reset();
      this.#restart = clock.after(this.#backoff.next(), () => this.#start(netnsPath));
    };
    child.once('error', ({ message }) => restart(message));
    child.once('exit', (code, signal) => restart(code === 0 ? undefined : `${code ?? signal}`));
  }
}
