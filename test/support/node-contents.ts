import {
  type HeldStorage,
  type Node,
  NodeContents,
  NodeDescription,
} from '../../shared/gen/shoal/v1/objects.ts';
import { nodeContentsJson } from '../../shared/volumes/contents-request.ts';
import type { NodeGet } from '../../shared/volumes/node-report.ts';

type Storage = Partial<HeldStorage>[];

/** Returns the node with a stored report of its storage. */
export function withContents(node: Node, storage: Storage = []): Node {
  const contents = NodeContents.fromPartial({ storage });
  return { ...node, description: { ...(node.description ?? NodeDescription.create()), contents } };
}

/** Returns nodes that respond to a request for their present contents. */
export function respondingWith(storage: Storage = []): NodeGet {
  const body = JSON.stringify(nodeContentsJson.encode(NodeContents.fromPartial({ storage })));
  async function* chunks() {
    yield body;
  }
  return async () => ({ status: 200, chunks: chunks() });
}
