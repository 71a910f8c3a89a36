import { hash } from 'node:crypto';

export function sha256(data: Uint8Array | string): string {
  return `sha256:${hash('sha256', data)}`;
}

/**
 * Returns the chain IDs of a stack of layers, lowest first, which are also the names of their snapshots. Each
 * identifies a layer together with all layers below it (OCI image specification, "Layer ChainID").
 */
export function chainIds(diffIds: readonly string[]): string[] {
  const chain: string[] = [];
  for (const diffId of diffIds) {
    const below = chain.at(-1);
    chain.push(below === undefined ? diffId : sha256(`${below} ${diffId}`));
  }
  return chain;
}
