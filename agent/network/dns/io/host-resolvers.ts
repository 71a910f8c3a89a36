import { readTextOrEmpty } from '../../../host/process/io/processes.ts';
import { parseResolvConf } from '../resolv-conf.ts';

const SYSTEMD_STUB = '127.0.0.53';

/** Reads the host's resolv.conf. If that names only systemd-resolved, also reads the file that lists its upstream servers. */
export function hostResolvers(): Readonly<{ resolvConf: string; upstreamResolvConf?: string }> {
  const resolvConf = readTextOrEmpty('/etc/resolv.conf');
  if (parseResolvConf(resolvConf).nameservers.join() !== SYSTEMD_STUB) return { resolvConf };
  return { resolvConf, upstreamResolvConf: readTextOrEmpty('/run/systemd/resolve/resolv.conf') };
}

/** Returns the addresses of the DNS servers that the host's queries reach. */
export function hostDnsServers(): string[] {
  const { resolvConf, upstreamResolvConf } = hostResolvers();
  return [...parseResolvConf(upstreamResolvConf || resolvConf).nameservers];
}
