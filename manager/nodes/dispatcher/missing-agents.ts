import { RESTART_MS } from './local-agent.ts';

/** More sessions than this end together only if the manager or its network has failed. */
const MAX_MISSING = 32;

/**
 * Detects that an agent on another host is restarting, while its containers keep running. The manager's own agent probes
 * the host's `shoal-responder`, which runs beside the containers.
 */
export class MissingAgents {
  readonly #nodes = new Map<string, { leftAtMs: number; answeredAtMs?: number }>();

  disconnected(nodeId: string, nowMs: number): void {
    if (this.toProbe(nowMs).length < MAX_MISSING) this.#nodes.set(nodeId, { leftAtMs: nowMs });
  }

  connected(nodeId: string): void {
    this.#nodes.delete(nodeId);
  }

  /** Returns the nodes whose agent can still be restarting, and forgets the others. */
  toProbe(nowMs: number): string[] {
    for (const [nodeId, { leftAtMs }] of this.#nodes)
      if (nowMs - leftAtMs >= RESTART_MS) this.#nodes.delete(nodeId);
    return [...this.#nodes.keys()];
  }

  answered(nodeId: string, nowMs: number): void {
    const node = this.#nodes.get(nodeId);
    if (node !== undefined) node.answeredAtMs = nowMs;
  }

  /** Returns the time since the last answer of each host that has answered. */
  silences(nowMs: number): [nodeId: string, silentMs: number][] {
    return this.toProbe(nowMs).flatMap((nodeId) => {
      const answeredAtMs = this.#nodes.get(nodeId)?.answeredAtMs;
      return answeredAtMs === undefined ? [] : [[nodeId, Math.round(nowMs - answeredAtMs)]];
    });
  }
}
