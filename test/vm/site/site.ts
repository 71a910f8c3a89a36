// A project with PostgreSQL and uploads, on three guests whose three managers run outside them.
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import type { MaintenanceJson } from '../../../shared/docker/api/maintenance.ts';
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import type { VolumeRowJson } from '../../../shared/docker/api/volume-overview.ts';
import { guests, POSTGRES_IMAGE, postgresArchive, ROOT, run } from '../replicated/cluster.ts';
import { waitFor } from '../replicated/wait-for.ts';
import type { WriteLoad } from '../replicated/write-load.ts';
import { UPLOAD_SCRIPT, type Uploads } from './uploads.ts';

type ClusterVolumeJson = Readonly<{
  Problem?: string;
  Replication?: Readonly<{
    States: readonly Readonly<{ Disk: string; Resync?: Readonly<{ RemainingBytes: number }> }>[];
  }>;
}>;

export type Scenario = Readonly<{ site: Site; orders: WriteLoad; uploads: Uploads }>;

export const GUESTS = ['g1', 'g2', 'g3'] as const;
/** The guest that replaces one of the others. */
export const NEW_GUEST = 'g4';
export const PORTS = { db: 5432, web: 8080 } as const;
export const MANAGERS = ['h1', 'h2', 'h3'];
const DISK = '32G';

const FILE = `name: shop
services:
  db:
    image: ${POSTGRES_IMAGE}
    ports: ["${PORTS.db}:5432"]
    volumes: [pgdata:/var/lib/postgresql/data]
  web:
    image: ${POSTGRES_IMAGE}
    command: [busybox, httpd, -f, -p, "8080", -h, /site]
    stop_signal: SIGKILL
    ports: ["${PORTS.web}:8080"]
    volumes: [./site:/site:ro, ./uploads:/uploads]
volumes:
  pgdata:
`;

export const REPLICATE = 'x-replicate: true\n';

export const seconds = (value: number) => `${value.toFixed(1)} s`;

export const localCluster = (command: string, host: string, ...flags: string[]) =>
  run('deploy/local-cluster', [
    command,
    '--name',
    process.env.VM_NAME ?? 'guests',
    '--host',
    host,
    ...flags,
  ]);

export class Site {
  /** The manager that the clients use. It is not the leader. */
  readonly manager: string;
  /** The checkout whose client runs the commands. */
  clientRoot: string;
  readonly #socket: string;
  readonly #directory: string;

  /** Starts the guests with nothing but the directory that `shoal node add` would create. */
  static async create(directory: string, heartbeat: string, root = ROOT): Promise<Site> {
    process.env.VM_MANAGERS = String(MANAGERS.length);
    process.env.VM_DISK = DISK;
    await run('env', [`VM_ROOT=${root}`, 'test/vm/guests.sh', 'up', String(GUESTS.length)]);
    const site = await Site.open(directory, root);
    await site.docker('swarm', 'update', '--dispatcher-heartbeat', heartbeat);
    for (const manager of MANAGERS) await site.shoal('node', 'pause', manager);
    await site.docker('load', '--quiet', '--input', await postgresArchive());
    for (const guest of GUESTS)
      await guests('exec', guest, 'mkdir -m 700 /var/lib/shoal/replicated-files && sync');
    await guests('join', ...GUESTS);
    return site;
  }

  static async open(directory: string, clientRoot = ROOT): Promise<Site> {
    const at = async (host: string) =>
      new Site(host, (await localCluster('env', host)).split('=')[1] ?? '', directory, clientRoot);
    const first = await at('h1');
    return (await first.leader()) === 'h1' ? at('h2') : first;
  }

  private constructor(manager: string, socket: string, directory: string, clientRoot: string) {
    this.manager = manager;
    this.clientRoot = clientRoot;
    this.#socket = socket;
    this.#directory = directory;
  }

  docker(...args: string[]): Promise<string> {
    return run('docker', ['--host', this.#socket, ...args]);
  }

  /** Returns the standard output and error. The managers share this machine's files, so only the client sees the project in /mnt. */
  shoal(...args: string[]): Promise<string> {
    const script = 'mount --bind "$0" /mnt && PATH=/mnt/client:$PATH exec "$@" 2>&1';
    const client = [
      this.#directory,
      `${this.clientRoot}/deploy/shoal`,
      '--host',
      this.#socket,
      ...args,
    ];
    return run('unshare', ['--mount', 'sh', '-c', script, ...client]);
  }

  /** Deploys the file, with `lines` at its top. */
  async deploy(lines: string): Promise<string> {
    for (const path of ['site/cgi-bin', 'uploads'])
      await mkdir(join(this.#directory, path), { recursive: true });
    await writeFile(join(this.#directory, 'site/cgi-bin/upload'), UPLOAD_SCRIPT, { mode: 0o755 });
    await writeFile(join(this.#directory, 'compose.yaml'), lines + FILE);
    return this.shoal('deploy', '--yes', '-f', '/mnt/compose.yaml', '--timeout', '25m');
  }

  /** Starts a guest that has Shoal and sshd, and is in no cluster. Returns its SSH address. */
  async addServer(): Promise<string> {
    const client = join(this.#directory, 'client');
    await mkdir(client);
    await run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(client, 'key')]);
    const options = `-F none -i ${client}/key -o IdentityAgent=none -o UserKnownHostsFile=${client}/hosts -o StrictHostKeyChecking=accept-new`;
    await writeFile(join(client, 'ssh'), `#!/bin/sh\nexec /usr/bin/ssh ${options} "$@"\n`, {
      mode: 0o755,
    });
    await run('env', [`VM_DISK=${DISK}`, 'test/vm/guests.sh', 'add', NEW_GUEST]);
    await guests(
      'exec',
      NEW_GUEST,
      'mkdir -p /root/.ssh /run/sshd && ln -s /opt/shoal/deploy/shoal /usr/local/bin/',
    );
    await guests('put', NEW_GUEST, join(client, 'key.pub'), '/root/.ssh/authorized_keys');
    await guests('exec', NEW_GUEST, 'systemd-run /usr/sbin/sshd -D -o UsePAM=no');
    return `root@${await guests('address', NEW_GUEST)}`;
  }

  async nodeIs(guest: string, state: 'ready' | 'down'): Promise<void> {
    await waitFor(`${guest} to be ${state}`, async () => {
      return (await this.docker('node', 'inspect', '-f', '{{.Status.State}}', guest)) === state;
    });
  }

  async leader(): Promise<string> {
    const nodes = await this.#get<NodeJson[]>('/nodes');
    return nodes.find(({ ManagerStatus }) => ManagerStatus?.Leader)?.Description.Hostname ?? '';
  }

  async versionOf(host: string): Promise<string | undefined> {
    const { Nodes } = await this.#get<MaintenanceJson>('/cluster/maintenance');
    return Nodes.find(({ Hostname }) => Hostname === host)?.Version;
  }

  async replicated(): Promise<VolumeRowJson[]> {
    const { Volumes } = await this.#get<{ Volumes: VolumeRowJson[] }>(
      '/cluster/volumes?skipSizes=1',
    );
    return Volumes.filter(({ ID, Name }) => ID !== '' && !Name.includes('outdated'));
  }

  /** Waits until both volumes have two current copies, and returns them. A resync extends the wait while it makes progress. */
  async redundant(earlierBytes = Number.POSITIVE_INFINITY): Promise<VolumeRowJson[]> {
    try {
      return await waitFor('two current copies of each volume', async () => {
        const rows = await this.replicated();
        return rows.length === 2 && rows.every(({ Health }) => Health === 'healthy') && rows;
      });
    } catch (error) {
      const rows = await this.replicated();
      const states = await Promise.all(rows.map(({ Name }) => this.copyStates(Name)));
      const bytes = states
        .flat()
        .reduce((sum, { Resync }) => sum + (Resync?.RemainingBytes ?? 0), 0);
      if (bytes === 0 || bytes >= earlierBytes) throw error;
      return this.redundant(bytes);
    }
  }

  async copyStates(volume: string) {
    return (await this.#inspect(volume)).Replication?.States ?? [];
  }

  async problemOf(volume: string): Promise<string> {
    return (await this.#inspect(volume)).Problem ?? '';
  }

  async #inspect(volume: string): Promise<ClusterVolumeJson> {
    return (await this.#get<{ ClusterVolume: ClusterVolumeJson }>(`/volumes/${volume}`))
      .ClusterVolume;
  }

  async diagnostics(): Promise<string> {
    const logs = 'hostname; cat /proc/drbd; journalctl -b -u shoald -o cat -n 25';
    const results = await Promise.allSettled([
      this.shoal('status'),
      this.shoal('volume', 'ls'),
      ...[...GUESTS, NEW_GUEST].map((guest) => guests('exec', guest, logs)),
    ]);
    return results.map((each) => ('value' in each ? each.value : each.reason)).join('\n');
  }

  async #get<T>(path: string): Promise<T> {
    const socket = this.#socket.replace('unix://', '');
    return JSON.parse(await run('curl', ['-sSf', '--unix-socket', socket, `http://shoal${path}`]));
  }
}
