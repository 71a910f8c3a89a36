import { type Node, NodeState, NodeStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ReadView } from '../../store/types.ts';

/** Returns the store as the scheduler would look it up after the loss of a node. The node is down, and its claims are fenced. */
export function viewWithout(view: ReadView, node: Node): ReadView {
  const status = { ...(node.status ?? NodeStatus.create()), state: NodeState.DOWN };
  const down = { ...node, status };
  const isFenced = (claim: unknown) =>
    (claim as { nodeId?: string } | undefined)?.nodeId === node.id;
  const get: ReadView['get'] = (table, id) => {
    if (table === 'node' && id === node.id) return down as never;
    const found = view.get(table, id);
    return table === 'claim' && isFenced(found) ? undefined : found;
  };
  const byKey: ReadView['byKey'] = (table, index, key) => {
    const found = view.byKey(table, index, key);
    return table === 'claim' ? found.filter((claim) => !isFenced(claim)) : found;
  };
  return new Proxy(view, {
    get(target, name) {
      if (name === 'get') return get;
      if (name === 'byKey') return byKey;
      const value = Reflect.get(target, name);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
}
