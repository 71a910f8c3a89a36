import type { Node } from '../../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import type { WatchableStore } from '../../../store/types.ts';

/**
 * Tracks the range of object versions in which each node has had its current spec. A node's version also changes with
 * its status, description and certificate, but those changes do not conflict with an operator's update.
 *
 * The range is kept only in memory. After a restart or a snapshot restore, an update must name the node's current
 * version.
 */
export class NodeVersions {
  /**
   * By node id, the oldest object version at which the node had its current spec. There is no entry if that is the
   * node's current version.
   */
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

  /** Reports whether the node had its current spec at `version`. */
  hasPresentSpec(node: Node, version: number): boolean {
    const present = versionOf(node);
    return version <= present && version >= (this.#oldest.get(node.id) ?? present);
  }
}

function versionOf(node: Node | undefined): number {
  return node?.meta?.version ?? 0;
}
