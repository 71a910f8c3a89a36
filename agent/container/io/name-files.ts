import { textOf } from '../../runtime/io/processes.ts';
import type { HostNameFiles } from '../name-files.ts';
import { parseResolvConf } from '../resolv-conf.ts';

const SYSTEMD_STUB = '127.0.0.53';

/**
 * Read for each container: a host's name servers change with its network. At once, since the thread pool would take longer
 * to hand over these few lines. A host without one of them resolves by defaults; so will its containers.
 */
export async function hostNameFiles(): Promise<HostNameFiles> {
  const files = { resolvConf: textOf('/etc/resolv.conf'), hosts: textOf('/etc/hosts') };
  if (parseResolvConf(files.resolvConf).nameservers.join() !== SYSTEMD_STUB) return files;
  return { ...files, upstreamResolvConf: textOf('/run/systemd/resolve/resolv.conf') };
}
