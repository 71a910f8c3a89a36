import { execFile } from 'node:child_process';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  statfsSync,
  writeFileSync,
} from 'node:fs';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { SHOAL_VERSION } from '../../../shared/version.ts';
import { type Host, TestCluster } from '../../e2e/support/cluster.ts';
import { PackagedHosts } from '../../e2e/support/packaged-hosts.ts';
import { ChaosCluster } from '../cluster.ts';

export const ROOT = resolve(import.meta.dirname, '../../..');
export const MANAGERS = 3;
/** The disks are sparse files. Their size leaves space for the outdated copies that moves leave behind. */
const DISK_MIB = 8_192;
/** Nothing listens on this port, so the hosts cannot reach a registry or any other external server. */
const CLOSED = 'http://127.0.0.1:9';
const SETTINGS = {
  dns: ['127.0.0.1'],
  'registry-mirrors': [CLOSED],
  proxies: {
    'http-proxy': CLOSED,
    'https-proxy': CLOSED,
    'no-proxy': 'localhost,127.0.0.0/8,10.0.0.0/8',
  },
};

/** Four hosts that can be upgraded, rebooted and replaced. Each has its own disk, which loses unsynced writes with the power. */
export class OperatedHosts extends ChaosCluster {
  override readonly hosts = ['h1', 'h2', 'h3', 'h4'];
  readonly packages: PackagedHosts;
  /** The number of times that each host was started again, and replaced. */
  readonly boots = new Map<string, number>();
  readonly replacements = new Map<string, number>();
  readonly #cluster: TestCluster;
  readonly #logs: string;

  /** `logs` is the directory that collects the logs of hosts before they are deleted. */
  constructor(name: string, logs: string) {
    super(name);
    this.#cluster = new TestCluster(name, { SHOAL_LOCAL_RESOLVER: '127.0.0.1' });
    this.packages = new PackagedHosts(this.#cluster);
    this.#logs = logs;
  }

  get name(): string {
    return this.#cluster.name;
  }

  override async up(): Promise<void> {
    await this.local('down');
    for (const host of this.hosts) await this.#createDisk(host);
    const settings = this.folder('settings.json');
    writeFileSync(settings, JSON.stringify(SETTINGS));
    writeFileSync(this.folder('shoald.args'), `--config-file\n${settings}\n`);
    await this.packages.up(this.hosts.length, MANAGERS, ROOT, SHOAL_VERSION);
  }

  /** Removes the cluster. Throws if a daemon has aborted. */
  override down(): Promise<void> {
    return this.packages.down();
  }

  override local(command: string, ...args: string[]): Promise<string> {
    return this.#cluster.local(command, ...args);
  }

  host(name: string): Host {
    return this.#cluster.host(this.hosts.indexOf(name) + 1);
  }

  override async powerOff(host: string): Promise<void> {
    increment(this.boots, host);
    await this.local('power-cut', '--host', host);
  }

  /** Fills the disk with the host's images, volumes and Raft log. */
  override async fill(host: string): Promise<void> {
    const { bavail, bsize } = statfsSync(`${this.folder(host)}/state`);
    const args = ['-l', String(bavail * bsize), this.ballast(host)];
    // The file's own metadata needs space too. What was allocated before the error stays allocated.
    await promisify(execFile)('fallocate', args, { env: { ...process.env, LC_ALL: 'C' } }).catch(
      (error: Error) => {
        if (!error.message.includes('No space left')) throw error;
      },
    );
    await super.fill(host);
  }

  protected override ballast(host: string): string {
    return `${this.folder(host)}/state/ballast`;
  }

  wantsReboot(host: string): boolean {
    return existsSync(this.packages.pathOf(this.host(host), 'rebooting'));
  }

  async reboot(host: string): Promise<void> {
    increment(this.boots, host);
    await this.local('stop', '--host', host);
    await this.local('start', '--host', host);
  }

  /** Deletes a host with its disk, and creates an empty one with the same name and address. */
  async replace(host: string): Promise<void> {
    increment(this.replacements, host);
    this.collectLog(host);
    await this.local('remove', '--host', host);
    await this.#createDisk(host);
    await this.local('add', '--host', host, '--root', this.packages.directory);
  }

  /** Appends a host's logs to those of its predecessors. */
  collectLog(host: string): void {
    mkdirSync(this.#logs, { recursive: true });
    for (const log of ['shoald.log', 'host.log']) {
      const file = `${this.folder(host)}/${log}`;
      appendFileSync(`${this.#logs}/${host}-${log}`, existsSync(file) ? readFileSync(file) : '');
    }
  }

  /** Returns the lines that `collectLog` has collected from all daemons. */
  collectedLines(): string[] {
    return this.hosts.flatMap((host) =>
      readFileSync(`${this.#logs}/${host}-shoald.log`, 'utf8').split('\n'),
    );
  }

  async #createDisk(host: string): Promise<void> {
    await this.local('disk', '--host', host, '--size', String(DISK_MIB));
  }
}

function increment(counts: Map<string, number>, key: string): void {
  counts.set(key, (counts.get(key) ?? 0) + 1);
}
