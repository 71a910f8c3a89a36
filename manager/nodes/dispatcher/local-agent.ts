/** How long an agent counts as restarting after it has disconnected or exited. */
export const RESTART_MS = 15_000;
/** Replaces `RESTART_MS` while an agent process exists, because startup takes longer on a slow or busy host. */
const START_MS = 120_000;

/**
 * Detects that the agent on this manager's host is restarting, while its containers keep running. The agent can be
 * connected to another manager, for example since this one restarted. Only its process then shows the restart.
 */
export class LocalAgent {
  readonly #process: () => string | undefined;
  #leftAtMs = Number.NEGATIVE_INFINITY;
  /** The first process that was seen without a session here. Later exits are ignored, so that a crash loop is not a restart. */
  #watched: string | undefined;
  #hasExited = false;

  /** `process` identifies the running agent process, and returns undefined if there is none. */
  constructor(process: () => string | undefined) {
    this.#process = process;
  }

  /** Records the end of the agent's session with this manager. An agent that has sent a goodbye is not restarting. */
  disconnected(nowMs: number, isDeparting: boolean): void {
    this.#leftAtMs = isDeparting ? Number.NEGATIVE_INFINITY : nowMs;
    this.#watched = undefined;
    this.#hasExited = isDeparting;
  }

  /** Call this periodically while the agent has no session with this manager. */
  isRestarting(nowMs: number): boolean {
    const process = this.#process();
    this.#watched ??= process;
    if (process !== this.#watched && !this.#hasExited) {
      this.#hasExited = true;
      this.#leftAtMs = nowMs;
    }
    return nowMs - this.#leftAtMs < (process === undefined ? RESTART_MS : START_MS);
  }
}
