import { existsSync, realpathSync } from 'node:fs';

/** Socket paths that Docker clients and many stack files expect. */
const DOCKER_SOCKETS = ['/var/run/docker.sock', '/run/docker.sock'];

/**
 * Returns the host path to use for a bind mount of the API socket. That is the socket path `kept`, which stays valid
 * when shoald restarts, or shoald's regular socket `own` if `kept` does not exist. Any other source is returned
 * unchanged, including the socket of another daemon.
 */
export function engineSocketSource(
  source: string,
  paths: Readonly<{ own: string; kept: string; docker?: readonly string[] }>,
): string {
  const { own, kept, docker = DOCKER_SOCKETS } = paths;
  const isOurs =
    source === own || (docker.includes(source) && (!existsSync(source) || isSame(source, own)));
  if (!isOurs) return source;
  return existsSync(kept) ? kept : own;
}

function isSame(a: string, b: string): boolean {
  return existsSync(b) && realpathSync(a) === realpathSync(b);
}
