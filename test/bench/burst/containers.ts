// The image of the servers, and standalone containers of it.
import { execFile } from 'node:child_process';
import { cp, mkdir, symlink, writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { BOUNDS, type TestCluster } from '../../e2e/support/cluster.ts';
import { type AppName, cpuLimitOf, environmentOf } from './apps.ts';

export const run = promisify(execFile);

export const IMAGE = 'burst-servers:1';

/** A container on the first host, and the address of its published port. */
export type Container = Readonly<{ id: string; host: string; port: number }>;

/** Runs a script of this directory that fills the cache, and returns the path that it prints. */
export async function fetchPrograms(script: string): Promise<string> {
  const fetching = run('bash', [`${import.meta.dirname}/${script}`], BOUNDS);
  fetching.child.stderr?.pipe(process.stderr);
  return (await fetching).stdout.trim();
}

/**
 * Loads the image on all hosts, and returns the bind mount that its containers need. The image has only the applications.
 * Debian's files are mounted from the cache, so that the hosts share one copy.
 */
export async function loadImage(cluster: TestCluster, directory: string): Promise<string> {
  const packages = await fetchPrograms('packages.sh');
  const root = `${directory}/image`;
  await cp(`${import.meta.dirname}/servers`, `${root}/app`, { recursive: true });
  for (const path of ['etc', 'tmp', 'usr', 'var/lib/nginx'])
    await mkdir(`${root}/${path}`, { recursive: true });
  for (const name of ['bin', 'lib', 'lib64', 'sbin'])
    await symlink(`usr/${name}`, `${root}/${name}`);
  await writeFile(`${root}/etc/passwd`, 'root:x:0:0::/tmp:/bin/sh\n');
  await writeFile(`${root}/etc/group`, 'root:x:0:\n');
  await run('tar', ['-C', root, '-cf', `${root}.tar`, '.']);
  const command = 'CMD ["/usr/bin/busybox", "sh", "/app/start.sh"]';
  await cluster.ok(cluster.host(1), 'import -c', command, `${root}.tar`, IMAGE);
  await cluster.ok(cluster.host(1), 'save -o', `${root}.tar`, IMAGE);
  for (const host of cluster.hosts.slice(1)) await cluster.ok(host, 'load -q -i', `${root}.tar`);
  return `${packages}/usr:/usr:ro`;
}

/** Starts and removes standalone containers on a cluster's first host. */
export class Containers {
  readonly #cluster: TestCluster;
  readonly #mount: string;
  #lastPort = 20_000;

  constructor(cluster: TestCluster, mount: string) {
    this.#cluster = cluster;
    this.#mount = mount;
  }

  async start(app: AppName, delayS: number): Promise<Container> {
    const port = ++this.#lastPort;
    const { Id: id } = await this.#call<{ Id: string }>('POST', 'create', {
      Image: IMAGE,
      Env: environmentOf(app, delayS),
      ExposedPorts: { '8080/tcp': {} },
      HostConfig: {
        Binds: [this.#mount],
        NanoCpus: Math.round((cpuLimitOf(app) ?? 0) * 1e9),
        PortBindings: { '8080/tcp': [{ HostPort: String(port) }] },
      },
    });
    await this.#call('POST', `${id}/start`);
    return { id, host: this.#cluster.host(1).address, port };
  }

  async cpuTimeNs({ id }: Container): Promise<number> {
    type Stats = Readonly<{ cpu_stats: { cpu_usage: { total_usage: number } } }>;
    const stats = await this.#call<Stats>('GET', `${id}/stats?stream=0&one-shot=1`);
    return stats.cpu_stats.cpu_usage.total_usage;
  }

  async remove({ id }: Container): Promise<void> {
    await this.#call('DELETE', `${id}?force=1`);
  }

  async #call<T>(method: string, path: string, sent?: unknown): Promise<T> {
    const host = this.#cluster.host(1);
    const { status, body, text } = await this.#cluster.api(
      host,
      method,
      `/containers/${path}`,
      sent,
    );
    if (status >= 300) throw new Error(`${method} /containers/${path}: ${status} ${text}`);
    return body as T;
  }
}
