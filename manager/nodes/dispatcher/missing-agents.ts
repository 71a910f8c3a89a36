import { RESTART_MS } from './local-agent.ts';

/** More sessions than this end together only if the manager or its network has failed. */
const MAX_MISSING = 32;

/**
 * Detects that shoald on another host is restarting, while its containers keep running. The manager's own agent probes
 * the host's `shoal-responder`, which runs beside the containers.
 */
export class MissingAgents {
  /** The times at which sessions with this manager have ended. */
  readonly #leftAtMs = new Map<string, number>();
  readonly #answeredAtMs = new Map<string, number>();
  #managers: readonly string[] = [];

  disconnected(nodeId: string, nowMs: number): void {
    if (this.toProbe(nowMs).length < MAX_MISSING) this.#leftAtMs.set(nodeId, nowMs);
  }

  connected(nodeId: string): void {
    this.#leftAtMs.delete(nodeId);
  }

  /** Sets the nodes whose manager the leader misses. Returns true if one of them is new. */
  setManagers(nodeIds: readonly string[]): boolean {
    const before = this.#managers;
    this.#managers = nodeIds;
    return nodeIds.some((nodeId) => !before.includes(nodeId));
  }

  /** Returns the nodes whose shoald can still be restarting, and forgets the others. */
  toProbe(nowMs: number): string[] {
    for (const [nodeId, leftAtMs] of this.#leftAtMs)
      if (nowMs - leftAtMs >= RESTART_MS) this.#leftAtMs.delete(nodeId);
    const nodeIds = new Set([...this.#leftAtMs.keys(), ...this.#managers]);
    for (const nodeId of this.#answeredAtMs.keys())
      if (!nodeIds.has(nodeId)) this.#answeredAtMs.delete(nodeId);
    return [...nodeIds];
  }

  answered(nodeId: string, nowMs: number): void {
    this.#answeredAtMs.set(nodeId, nowMs);
  }

  /** Returns the time since the last answer of each host that has answered. */
  silences(nowMs: number): [nodeId: string, silentMs: number][] {
    return this.toProbe(nowMs).flatMap((nodeId) => {
      const answeredAtMs = this.#answeredAtMs.get(nodeId);
      return answeredAtMs === undefined ? [] : [[nodeId, Math.round(nowMs - answeredAtMs)]];
    });
  }
}
