import type {
  AssignmentChange,
  AssignmentItem,
  Assignments,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { valueOfKind } from './assignment-set.ts';

/**
 * Marks the endpoints that this node cannot exchange packets with as not ready, so that load balancers, DNS and the
 * HTTP proxy skip them. Connections between a reachable and an unreachable node fail in both directions, because replies
 * are inbound packets too. Unreachable nodes keep each other's endpoints, because they can be behind the same firewall.
 */
export class UnreachableEndpoints {
  readonly #nodeId: string;
  #unreachable: ReadonlySet<string> = new Set();
  /** The original items of the endpoints that are marked as not ready, by key. */
  readonly #originals = new Map<string, AssignmentItem>();

  constructor(nodeId: string) {
    this.#nodeId = nodeId;
  }

  /** Sets the unreachable nodes. Returns the original items of the endpoints in `current` that must be filtered again. */
  setNodes(nodeIds: readonly string[], current: Iterable<AssignmentChange>): AssignmentChange[] {
    const before = this.#unreachable;
    if (nodeIds.length === before.size && nodeIds.every((id) => before.has(id))) return [];
    this.#unreachable = new Set(nodeIds);
    return [...current].flatMap(({ key, item }) => {
      const original = this.#originals.get(key);
      if (this.#isExcluded(original ?? item) === (original !== undefined)) return [];
      return { key, item: original ?? item };
    });
  }

  filter(message: Assignments): Assignments {
    if (message.complete) this.#originals.clear();
    if (this.#unreachable.size === 0 && this.#originals.size === 0) return message;
    const changes = message.changes.map((change): AssignmentChange => {
      const { key, item } = change;
      const endpoint = valueOfKind('endpoint', item);
      if (item === undefined || endpoint === undefined || !this.#isExcluded(item)) {
        this.#originals.delete(key);
        return change;
      }
      this.#originals.set(key, item);
      const value = { ...endpoint, ready: false, starting: undefined };
      return { key, item: { item: { $case: 'endpoint', value } } };
    });
    return { ...message, changes };
  }

  #isExcluded(item: AssignmentItem | undefined): boolean {
    const endpoint = valueOfKind('endpoint', item);
    if (endpoint === undefined) return false;
    return this.#unreachable.has(endpoint.nodeId) !== this.#unreachable.has(this.#nodeId);
  }
}
