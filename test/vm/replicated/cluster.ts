import { execFile } from 'node:child_process';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { waitFor } from './wait-for.ts';

export const GUESTS = ['g1', 'g2'] as const;
export type Guest = (typeof GUESTS)[number];
export type Backing = 'lvm' | 'files';

export const VOLUME = 'pgdata';
export const SERVICE = 'db';
export const POSTGRES_IMAGE = 'shoal-postgres:1';

/** Includes the time to build the image on first use. */
const COMMAND_TIMEOUT_MS = 1_800_000;
export const ROOT = join(import.meta.dirname, '../../..');
const IMAGE_DIRECTORY = join(
  process.env.VM_CACHE ?? join(tmpdir(), 'shoal-vm'),
  `${process.env.VM_SUITE ?? 'bookworm'}-storage`,
);
const SETTINGS: Readonly<Record<Backing, string>> = {
  lvm: 'replication-volume-group: shoal',
  files: 'replication-directory: /srv',
};

interface VolumeJson {
  ClusterVolume: { Replication?: { Current: string[]; Primary: string } };
}

export const otherThan = (guest: Guest): Guest => (guest === 'g1' ? 'g2' : 'g1');

/** Runs a program in the checkout, and returns its output. */
export async function run(program: string, args: readonly string[]): Promise<string> {
  const options = { cwd: ROOT, timeout: COMMAND_TIMEOUT_MS, maxBuffer: 1 << 26 };
  try {
    return (await promisify(execFile)(program, args, options)).stdout.trim();
  } catch (error) {
    const { stdout, stderr } = error as { stdout: string; stderr: string };
    throw new Error(`${program} ${args.join(' ')}: ${stdout}${stderr}`.trim(), { cause: error });
  }
}

/** Runs a command of guests.sh. */
export const guests = (...args: string[]) => run('test/vm/guests.sh', args);

/** Builds the archive of `POSTGRES_IMAGE`, and returns its path. */
export async function postgresArchive(): Promise<string> {
  const archive = join(IMAGE_DIRECTORY, 'postgres.tar');
  await run('test/vm/postgres-image.sh', [join(IMAGE_DIRECTORY, 'disk'), archive]);
  return archive;
}

/** The manager and the two guests that hold the copies. */
export class Cluster {
  /** The manager's address, where clients reach the published ports. */
  readonly address: string;
  readonly #socket: string;
  readonly #nodeIds = new Map<string, Guest>();

  /** Starts the manager and the guests. The guests do not join yet. */
  static async create(backing: Backing): Promise<Cluster> {
    await guests('up', String(GUESTS.length), SETTINGS[backing]);
    const cluster = await Cluster.open();
    await cluster.docker('load', '--quiet', '--input', await postgresArchive());
    return cluster;
  }

  /** Connects to a cluster that is already running. */
  static async open(): Promise<Cluster> {
    return new Cluster(await guests('address', 'h1'), (await guests('env')).split('=')[1] ?? '');
  }

  private constructor(address: string, socket: string) {
    this.address = address;
    this.#socket = socket;
  }

  docker(...args: string[]): Promise<string> {
    return run('docker', ['--host', this.#socket, ...args]);
  }

  shoal(...args: string[]): Promise<string> {
    return run('deploy/shoal', ['--host', this.#socket, ...args]);
  }

  /** Adds a guest that has left the cluster as a new node. */
  async rejoin(guest: Guest): Promise<void> {
    await this.docker('node', 'rm', '--force', guest);
    await guests('join', guest);
    this.#nodeIds.clear();
  }

  /** Returns the ids of the service's tasks, including those that have stopped. */
  tasks(): Promise<string> {
    return this.docker('service', 'ps', '--quiet', SERVICE);
  }

  /** Returns the primary and the current copies, as the manager has recorded them. */
  async replication(): Promise<{ primary: Guest | undefined; current: number }> {
    if (this.#nodeIds.size < GUESTS.length) {
      for (const guest of GUESTS) {
        this.#nodeIds.set(await this.docker('node', 'inspect', '-f', '{{.ID}}', guest), guest);
      }
    }
    const url = `http://shoal/volumes/${VOLUME}`;
    const path = this.#socket.replace('unix://', '');
    const volume: VolumeJson = JSON.parse(await run('curl', ['-sSf', '--unix-socket', path, url]));
    const { Primary = '', Current = [] } = volume.ClusterVolume.Replication ?? {};
    return { primary: this.#nodeIds.get(Primary), current: Current.length };
  }

  /** Waits until the manager and the primary's kernel agree that both copies are current, and returns the primary. */
  healthy(): Promise<Guest> {
    return waitFor('two current copies', async () => {
      const { primary, current } = await this.replication();
      if (primary === undefined || current < GUESTS.length) return false;
      const state = await guests('exec', primary, 'cat /proc/drbd');
      return state.includes('cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate') && primary;
    });
  }

  /** Returns the state and the logs that help to explain a failure. */
  async diagnostics(): Promise<string> {
    const logs = 'cat /proc/drbd; dmesg | tail -n 30; journalctl -b -u shoald -o cat -n 40';
    const results = await Promise.allSettled([
      this.docker('volume', 'inspect', VOLUME),
      this.docker('service', 'ps', '--no-trunc', SERVICE),
      ...GUESTS.map((guest) => guests('exec', guest, `hostname; ${logs}`)),
    ]);
    return results.map((each) => ('value' in each ? each.value : each.reason)).join('\n');
  }
}
