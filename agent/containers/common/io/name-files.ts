import { readTextOrEmpty } from '../../../host/process/io/processes.ts';
import { hostResolvers } from '../../../network/dns/io/host-resolvers.ts';
import type { HostNameFiles } from '../name-files.ts';

/**
 * Reads the host's resolver files. They are read for each container, because DNS servers change with the host's network.
 * The reads are synchronous, which is faster than the thread pool for such small files. A missing file reads as empty.
 */
export async function hostNameFiles(): Promise<HostNameFiles> {
  return { ...hostResolvers(), hosts: readTextOrEmpty('/etc/hosts') };
}
