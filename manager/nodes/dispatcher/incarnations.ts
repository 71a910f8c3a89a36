import type { CheckInRequest } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Incarnation } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ReadView } from '../../store/types.ts';

/**
 * The counters that nodes have on their disks. They grow every few seconds, so each manager keeps them in memory, and
 * the store has only the first one of each boot.
 */
export class Incarnations {
  readonly #view: Pick<ReadView, 'get'>;
  readonly #latest = new Map<string, CheckInRequest>();

  constructor(view: Pick<ReadView, 'get'>) {
    this.#view = view;
  }

  /** Remembers a node's counter, and returns the highest one of its other boots. */
  checkIn(nodeId: string, request: CheckInRequest): number {
    const stored = this.#storedOf(nodeId);
    const latest = this.#latest.get(nodeId);
    if (request.counter > (latest?.counter ?? 0)) this.#latest.set(nodeId, request);
    return Math.max(
      stored?.bootId === request.bootId ? 0 : (stored?.since ?? 0),
      latest?.bootId === request.bootId ? 0 : (latest?.counter ?? 0),
    );
  }

  /** Reports whether another server has taken over a node since this one was admitted. */
  isSuperseded(nodeId: string, own: Incarnation | undefined): boolean {
    const stored = this.#storedOf(nodeId);
    if (own === undefined || stored === undefined) return false;
    return own.bootId !== stored.bootId && own.since <= stored.since;
  }

  forget(nodeId: string): void {
    this.#latest.delete(nodeId);
  }

  #storedOf(nodeId: string): Incarnation | undefined {
    return this.#view.get('node', nodeId)?.description?.incarnation;
  }
}
