import { hash } from 'node:crypto';

export function sha256(data: Uint8Array | string): string {
  return `sha256:${hash('sha256', data)}`;
}

/**
 * Names of the snapshots of a stack of layers, the lowest first: each stands for its layer on top of all
 * below it (OCI image specification, "Layer ChainID").
 */
export function chainIds(diffIds: readonly string[]): string[] {
  const chain: string[] = [];
  for (const diffId of diffIds) {
    const below = chain.at(-1);
    chain.push(below === undefined ? diffId : sha256(`${below} ${diffId}`));
  }
  return chain;
}
