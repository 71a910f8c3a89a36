export type TurnPorts = Readonly<{
  /** Runs `fn` after pending input has been read, so that all of the input forms one batch. */
  defer: (fn: () => void) => void;
  /** Called before each input is processed. */
  enter: () => void;
  /** Performs the work that results from all input since the last turn. */
  turn: () => void;
  /** Stops the node after a fatal error. Nothing is retried. */
  fail: (error: unknown) => void;
}>;

/**
 * Batches the work of a Raft node into turns. All input between two turns shares one log append, one disk sync and one
 * message per member.
 */
export class TurnScheduler {
  readonly #ports: TurnPorts;
  #due = false;
  #stopped = false;

  constructor(ports: TurnPorts) {
    this.#ports = ports;
  }

  /** True once the node has stopped accepting input and running turns. */
  get stopped(): boolean {
    return this.#stopped;
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Runs an input handler and schedules a turn. All input must go through here. An exception stops the node. */
  guard(work: () => void): void {
    if (this.#stopped) return;
    try {
      this.#ports.enter();
      work();
    } catch (error) {
      this.#ports.fail(error);
      return;
    }
    this.schedule();
  }

  schedule(): void {
    if (this.#due || this.#stopped) return;
    this.#due = true;
    this.#ports.defer(() => {
      this.#due = false;
      if (this.#stopped) return;
      try {
        this.#ports.turn();
      } catch (error) {
        this.#ports.fail(error);
      }
    });
  }
}
