import type { Node } from '../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../shared/model/equal.ts';
import type { WatchableStore } from '../store/types.ts';

/**
 * The versions of each node that had its present spec. A node also gets a new version with each change of its status, description
 * or certificate, and none of these conflicts with an operator's update. Kept in memory: after a start or a snapshot only the
 * present version counts.
 */
export class NodeVersions {
  /** By node: the oldest such version, where that is not the present one. */
  readonly #oldest = new Map<string, number>();

  constructor(store: Pick<WatchableStore, 'onCommit'>) {
    store.onCommit(({ changes, atMs }) => {
      for (const change of changes) {
        if (change.table !== 'node') continue;
        const { action, object, previous } = change;
        const isEntry = action === 'update' && atMs !== undefined;
        if (!isEntry || !sameValue(previous?.spec, object.spec)) this.#oldest.delete(object.id);
        else if (!this.#oldest.has(object.id)) this.#oldest.set(object.id, versionOf(previous));
      }
    });
  }

  /** Whether a client that read `version` has seen the node's present spec. */
  hasPresentSpec(node: Node, version: number): boolean {
    const present = versionOf(node);
    return version <= present && version >= (this.#oldest.get(node.id) ?? present);
  }
}

function versionOf(node: Node | undefined): number {
  return node?.meta?.version ?? 0;
}
