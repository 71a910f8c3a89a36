import { existsSync, realpathSync } from 'node:fs';

/** Socket paths that Docker clients and many stack files expect. */
const DOCKER_SOCKETS = ['/var/run/docker.sock', '/run/docker.sock'];

/**
 * Redirects a bind mount of the daemon's socket to `kept`, which survives a restart of shoald, or to `own` if `kept`
 * does not exist. Returns any other source unchanged, including the socket of another daemon.
 */
export function engineSocketSource(
  source: string,
  places: Readonly<{ own: string; kept: string; docker?: readonly string[] }>,
): string {
  const { own, kept, docker = DOCKER_SOCKETS } = places;
  const isOurs =
    source === own || (docker.includes(source) && (!existsSync(source) || isSame(source, own)));
  if (!isOurs) return source;
  return existsSync(kept) ? kept : own;
}

function isSame(a: string, b: string): boolean {
  return existsSync(b) && realpathSync(a) === realpathSync(b);
}
