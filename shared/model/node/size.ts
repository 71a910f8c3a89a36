// The size of a node for its containers. `NodeDescription.resources` has the size of the whole host.
import type { NodeDescription } from '../../gen/shoal/v1/objects.ts';

/** Returns the memory that a node's containers can use together, or 0 if the node has not reported its size. */
export function memoryBytesOf(description: NodeDescription | undefined): number {
  return description?.limits?.memoryBytes || (description?.resources?.memoryBytes ?? 0);
}

/** Returns the CPU that a node's containers can use together, or 0 if the node has not reported its size. */
export function nanoCpusOf(description: NodeDescription | undefined): number {
  return description?.limits?.nanoCpus || (description?.resources?.nanoCpus ?? 0);
}

export function sizeOfNode(description: NodeDescription | undefined) {
  return { nanoCpus: nanoCpusOf(description), memoryBytes: memoryBytesOf(description) };
}
