import { readdir } from 'node:fs/promises';
import { run } from '../../network/io/run.ts';
import {
  CONTAINER_LINK_PREFIX,
  NETWORK_NAMESPACE_PREFIX,
  PROBE_PORT,
  TASK_NAMESPACE_PREFIX,
  VXLAN_LINK,
} from '../../network/names.ts';
import type { OverlayPath } from '../types.ts';

/** As `ip -json route` has them. */
type Route = Readonly<{ dst: string; dev?: string; gateway?: string }>;

const MOST_HOSTS = 64;
const CONNECT_SECONDS = 2;
/** curl's exit code when nothing came back; a port that refuses is as good as one that answers. */
const TIMED_OUT = 28;

/**
 * Tries the way from a container here to one on each other host, over a network that both are on. Hosts without such a pair
 * are left out.
 */
export async function overlayPaths(): Promise<OverlayPath[]> {
  const names = await readdir('/run/netns').catch(() => []);
  const paths = new Map<string, { from: string; to: string }>();
  for (const name of names.filter((each) => each.startsWith(NETWORK_NAMESPACE_PREFIX))) {
    const { stdout } = await run('ip', ['-json', '-netns', name, 'route', 'show']);
    const routes = stdout === '' ? [] : (JSON.parse(stdout) as Route[]);
    const links = routes.map(({ dev = '' }) => dev);
    const own = links.find((dev) => dev.startsWith(CONTAINER_LINK_PREFIX));
    if (own === undefined) continue;
    const from = TASK_NAMESPACE_PREFIX + own.slice(CONTAINER_LINK_PREFIX.length);
    for (const { dst, dev, gateway = '' } of routes) {
      if (dev !== VXLAN_LINK || dst === 'default' || paths.size >= MOST_HOSTS) continue;
      if (!paths.has(gateway)) paths.set(gateway, { from, to: dst });
    }
  }
  return Promise.all(
    [...paths].map(async ([host, { from, to }]) => {
      const url = `http://${to}:${PROBE_PORT}/`;
      const curl = ['curl', '-s', '--connect-timeout', String(CONNECT_SECONDS), url];
      const { status } = await run('ip', ['netns', 'exec', from, ...curl]);
      return { host, isOpen: status !== TIMED_OUT };
    }),
  );
}
