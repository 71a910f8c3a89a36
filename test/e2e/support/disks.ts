import type { TestCluster } from './cluster.ts';

/** Puts a host's state on its own ext4 file system. Call it before the host is created. */
export async function createDisk(
  cluster: TestCluster,
  host: string,
  sizeMiB: number,
): Promise<void> {
  await cluster.local('disk', '--host', host, '--size', String(sizeMiB));
}

/** Returns the state directory of a host. The path is the same on the host and on the test machine. */
export function stateDirectory(cluster: TestCluster, host: string): string {
  return `${process.env.SHOAL_LOCAL_STATE ?? '/var/lib/shoal-local'}/${cluster.name}/${host}/state`;
}
