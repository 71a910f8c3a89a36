import type { FromNode } from '../node/protocol.ts';

/** Events that do not depend on the applied state. A deposed leader, for example, must step down during a restore. */
const IMMEDIATE: ReadonlySet<FromNode['kind']> = new Set(['status', 'closed', 'fatal']);

export type StateReaderPorts = Readonly<{
  /** Runs `fn` after the current turn of the event loop. */
  defer: (fn: () => void) => void;
  /** Called after each step that does not complete the restore. */
  progressed: () => void;
  /** Called with the snapshot's index when the state machine has switched to the restored state. */
  restored: (index: number) => void;
  /** Processes the events that were held back, after a restore that took more than one turn. */
  resume: (events: readonly FromNode[]) => void;
  /** Called if a later step throws. */
  fatal: (error: unknown) => void;
}>;

/**
 * Restores a snapshot with one step per turn of the event loop, and holds back the events that follow the snapshot.
 * The Raft thread's limit on unapplied entries bounds these events.
 */
export class StateReader {
  readonly #ports: StateReaderPorts;
  /** Set while a restore is in progress. */
  #held: FromNode[] | undefined;
  #isStopped = false;

  constructor(ports: StateReaderPorts) {
    this.#ports = ports;
  }

  get isRestoring(): boolean {
    return this.#held !== undefined;
  }

  /** Runs the first step, which completes a small snapshot. Throws if that step fails. */
  begin(index: number, steps: Iterator<void>): void {
    if (steps.next().done === true) {
      this.#ports.restored(index);
      return;
    }
    this.#held = [];
    this.#ports.defer(() => this.#continue(index, steps));
  }

  /** Keeps the event for later and returns true if it must wait for the current restore. */
  holds(event: FromNode): boolean {
    if (this.#held === undefined || IMMEDIATE.has(event.kind)) return false;
    this.#held.push(event);
    return true;
  }

  /** Abandons the current restore. The state machine keeps its previous state. */
  stop(): void {
    this.#isStopped = true;
  }

  #continue(index: number, steps: Iterator<void>): void {
    if (this.#isStopped) return;
    const { defer, progressed, restored, resume, fatal } = this.#ports;
    try {
      if (steps.next().done !== true) {
        progressed();
        defer(() => this.#continue(index, steps));
        return;
      }
    } catch (error) {
      fatal(error);
      return;
    }
    const held = this.#held ?? [];
    this.#held = undefined;
    restored(index);
    resume(held);
  }
}
