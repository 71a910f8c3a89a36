import { execFile } from 'node:child_process';
import { lookup } from 'node:dns/promises';
import { promisify } from 'node:util';
import { type SshTarget, sshArguments } from './ssh.ts';

/** A server without the aliases of the user's SSH configuration. `ip` is empty if this machine cannot resolve `host`. */
export type ResolvedTarget = Readonly<{ host: string; user: string; port: number; ip: string }>;

/** Resolves a target as `ssh` does, without connecting to it. */
export async function resolveTarget(target: SshTarget): Promise<ResolvedTarget> {
  const { stdout } = await promisify(execFile)('ssh', ['-G', ...sshArguments(target, 'sh')]);
  const setting = (name: string) => new RegExp(`^${name} (\\S+)`, 'm').exec(stdout)?.[1];
  const host = setting('hostname') ?? target.host;
  return { host, user: setting('user') ?? '', port: Number(setting('port')), ip: await ipOf(host) };
}

/** Returns the IPv4 address of a host, or an empty string. Behind a jump host, a name can be unknown to the client. */
export function ipOf(host: string): Promise<string> {
  return lookup(host, 4).then(
    ({ address }) => address,
    () => '',
  );
}
