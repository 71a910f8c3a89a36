import type { ResolvedTarget } from '../engine/io/resolve-target.ts';
import type { SshTarget } from '../engine/io/ssh.ts';

const SSH_PORT = 22;

/** Returns the target at which other users can reach a server that this user reaches at `resolved`. */
export function sharedTarget(resolved: ResolvedTarget, advertise: string | undefined): SshTarget {
  const { host, ip, port } = resolved;
  const user = /^\w[\w.@+-]*$/.test(resolved.user) ? { user: resolved.user } : {};
  // A tunnel ends on this machine, and its port is not the server's.
  if (advertise !== undefined && (ip.startsWith('127.') || host === '::1'))
    return { ...user, host: advertise };
  // A name without a domain comes from this machine's hosts file or search list.
  const name = /[.:]/.test(host) ? host : ip || advertise || host;
  return { ...user, host: name, ...(port !== SSH_PORT && { port }) };
}
