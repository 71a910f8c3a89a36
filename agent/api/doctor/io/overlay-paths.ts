import { existsSync } from 'node:fs';
import type { Network } from '../../../../shared/gen/shoal/v1/objects.ts';
import { isEncrypted } from '../../../../shared/model/network/network-options.ts';
import { DATA_PATH_PORT } from '../../../../shared/process/manager-start.ts';
import { run } from '../../../network/kernel/io/run.ts';
import {
  CONTAINER_LINK_PREFIX,
  networkNamespace,
  PROBE_PORT,
  TASK_NAMESPACE_PREFIX,
  VXLAN_LINK,
} from '../../../network/model/names.ts';
import type { OverlayPath } from '../types.ts';

/** A route in the output of `ip -json route`. */
type Route = Readonly<{ dst: string; dev?: string; gateway?: string }>;
type Probe = Readonly<{ host: string; isEncrypted: boolean; from: string; to: string }>;

const MAX_PROBES = 64;
/** Connection timeout of a probe, which is long enough to survive two lost SYN packets. */
const CONNECT_SECONDS = 4;
/** curl's exit code for a timeout. A refused connection still proves that the path works. */
const TIMED_OUT = 28;

/**
 * Connects from a local container to a container on each other host, over a network that both are on. Unencrypted and
 * encrypted networks use different ports, so both kinds are tested. Hosts without such a pair of containers are
 * skipped.
 */
export async function overlayPaths(networks: readonly Network[]): Promise<OverlayPath[]> {
  const probes = new Map<string, Probe>();
  for (const network of networks) {
    const routes = await listIn<Route>(network, 'route', 'show');
    const own = routes.find(({ dev }) => dev?.startsWith(CONTAINER_LINK_PREFIX))?.dev;
    if (own === undefined) continue;
    const from = TASK_NAMESPACE_PREFIX + own.slice(CONTAINER_LINK_PREFIX.length);
    const encrypted = isEncrypted(network.spec?.driverOptions ?? {});
    for (const { dst, dev, gateway: host = '' } of routes) {
      const key = `${host} ${encrypted}`;
      if (dev !== VXLAN_LINK || dst === 'default' || probes.has(key)) continue;
      if (probes.size < MAX_PROBES)
        probes.set(key, { host, isEncrypted: encrypted, from, to: dst });
    }
  }
  return Promise.all(
    [...probes.values()].map(async ({ from, to, ...path }) => {
      const url = `http://${to}:${PROBE_PORT}/`;
      const curl = ['curl', '-s', '--connect-timeout', String(CONNECT_SECONDS), url];
      const { status } = await run('ip', ['netns', 'exec', from, ...curl]);
      return { ...path, isOpen: status !== TIMED_OUT };
    }),
  );
}

/** Returns the largest MTU of the overlay networks on this host, or 0 if it has none. */
export async function overlayMtu(networks: readonly Network[]): Promise<number> {
  let largest = 0;
  for (const network of networks) {
    const [link] = await listIn<{ mtu: number }>(network, 'link', 'show', VXLAN_LINK);
    largest = Math.max(largest, link?.mtu ?? 0);
  }
  return largest;
}

/** Returns the UDP port of the overlay networks on this host. */
export async function dataPathPort(networks: readonly Network[]): Promise<number> {
  type Link = Readonly<{ linkinfo?: { info_data?: { port?: number } } }>;
  for (const network of networks) {
    const [link] = await listIn<Link>(network, '-details', 'link', 'show', VXLAN_LINK);
    const port = link?.linkinfo?.info_data?.port;
    if (port !== undefined) return port;
  }
  return DATA_PATH_PORT;
}

async function listIn<Item>({ id }: Network, ...command: string[]): Promise<Item[]> {
  const namespace = networkNamespace(id);
  if (!existsSync(`/run/netns/${namespace}`)) return [];
  const { stdout } = await run('ip', ['-json', '-netns', namespace, ...command]);
  return stdout === '' ? [] : (JSON.parse(stdout) as Item[]);
}
