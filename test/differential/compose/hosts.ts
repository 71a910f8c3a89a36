/** One dockerd and one Shoal cluster of three hosts, which are isolated from this machine and from each other. */

import { chmodSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type Host, TestCluster } from '../../e2e/support/cluster.ts';
import { clientEnvironment } from '../../support/docker-clients.ts';
import { DOCKERD } from '../support/reference.ts';

const HOST_ROOT = fileURLToPath(new URL('../support/host', import.meta.url));

export class ComparedHosts {
  readonly work = mkdtempSync(join(tmpdir(), 'compose-'));
  /** The client's copy of the projects. On Shoal's hosts, this directory is empty. */
  readonly projects = join(this.work, 'projects');
  /** dockerd's copy of the projects, which its host has at the same path as the client. */
  readonly reference = join(this.work, 'reference');
  readonly docker: TestCluster;
  readonly shoal: TestCluster;
  /** The environment of the command-line clients. */
  readonly env: Readonly<Record<string, string>>;

  /**
   * `name` is the prefix of the two clusters' names, and has up to seven characters. Shoal's hosts run the code in
   * `checkout`. Each host mounts a directory of its own at `disk`, whose content survives a restart. With `hasSystemd`,
   * Shoal's hosts have a fake systemctl.
   */
  constructor(name: string, checkout: string, disk = '', hasSystemd = false) {
    const env = { ENGINE_CHECKOUT: checkout, ENGINE_PROJECTS: this.projects, ENGINE_DISK: disk };
    const reference = { ENGINE_DOCKERD: DOCKERD, ENGINE_PROJECTS_SOURCE: this.reference };
    this.docker = new TestCluster(`${name}0`, { ...env, ...reference });
    this.shoal = new TestCluster(`${name}1`, { ...env, ENGINE_SYSTEMD: hasSystemd ? '1' : '' });
    chmodSync(this.work, 0o755);
    const HOME = join(this.projects, '.home');
    mkdirSync(HOME, { recursive: true });
    this.env = {
      ...clientEnvironment('current', join(HOME, '.docker')),
      HOME,
      HTTP_PROXY: 'http://127.0.0.1:9',
      HTTPS_PROXY: 'http://127.0.0.1:9',
    };
  }

  /** Starts the hosts, and returns dockerd's. Call it after the projects have been copied to `reference`. */
  async start(managers: number, heartbeatS: number): Promise<Host> {
    // An interrupted run leaves its hosts behind.
    await Promise.all([this.docker.down(), this.shoal.down()]);
    const host = await this.docker.alone('h1', '--root', HOST_ROOT);
    await this.shoal.up(3, managers, '--root', HOST_ROOT);
    await this.shoal.ok(this.shoal.host(1), `swarm update --dispatcher-heartbeat ${heartbeatS}s`);
    return host;
  }

  async stop(): Promise<void> {
    await Promise.all([this.docker.down(), this.shoal.down()]);
    rmSync(this.work, { recursive: true, force: true });
  }
}
