import type { ContainerConfig } from '../types.ts';
import { mergeEnv } from './image-defaults.ts';

export const DEFAULT_PATH = 'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

export function hostnameOf({ hostname, id }: Pick<ContainerConfig, 'hostname' | 'id'>): string {
  return hostname || id.slice(0, 12);
}

/** Returns Docker's default variables with those of the container applied. `tty` is the setting of the process to start. */
export function containerEnv(config: ContainerConfig, tty: boolean): string[] {
  return mergeEnv(
    [DEFAULT_PATH, `HOSTNAME=${hostnameOf(config)}`, ...(tty ? ['TERM=xterm'] : [])],
    [...(config.linkEnv ?? []), ...config.env],
  );
}

/**
 * Sets HOME if it is missing or empty, as runc does. crun 1.8 would leave HOME unset for a user without an entry in
 * /etc/passwd.
 */
export function withHome(env: readonly string[], home: string): readonly string[] {
  const isSet = env.some((entry) => /^HOME=./s.test(entry));
  return isSet ? env : mergeEnv(env, [`HOME=${home}`]);
}
