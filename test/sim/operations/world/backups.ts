// A model of the backup target, and of the routes on which nodes report and send their volumes.
import {
  alreadyStored,
  type BackupStore,
} from '../../../../manager/operations/backups/backup-store.ts';
import { sleep } from '../../../../shared/clock.ts';
import { NODE_SOURCES_PATH } from '../../../../shared/docker/api/bind-sources.ts';
import { BackupMessage } from '../../../../shared/gen/shoal/v1/control.ts';
import { HeldStorage } from '../../../../shared/gen/shoal/v1/objects.ts';
import { framedArchive, VOLUME_BACKUP_PATH } from '../../../../shared/volumes/backup-stream.ts';
import {
  NODE_CONTENTS_PATH,
  nodeContentsJson,
  parseContentsQuery,
} from '../../../../shared/volumes/contents-request.ts';
import {
  type NodeGet,
  VOLUME_REPORT_PATH,
  volumeReportJson,
} from '../../../../shared/volumes/node-report.ts';
import { serveCarry } from './carries.ts';
import type { BackupPorts, Environment, Machine } from './environment.ts';

/** A larger archive does not count as empty, and is not decompressed. */
const ARCHIVE = new Uint8Array(5000);
const STATE_MS = 500;
const VOLUME_MS = 1_500;

export class Backups {
  /** Number of files that the leader is writing. */
  writing = 0;
  /** The last write in the newest backup of each volume. */
  readonly volumes = new Map<string, number>();
  /** The nodes whose containers are paused. */
  readonly paused = new Set<string>();
  readonly #world: Environment;
  readonly #files = new Map<string, Uint8Array[]>();
  #newestState = '';

  constructor(world: Environment) {
    this.#world = world;
  }

  readonly ports: BackupPorts = {
    openStore: () => this.#store,
    getFromNode: (...request) => this.#get(...request),
    async *seal(_passphrase, messages) {
      for await (const bytes of messages) yield { bytes };
    },
    uncompress: (archive) => archive,
    verify: async () => undefined,
    verifyImages: async () => undefined,
    backUpImages: async () => ({ status: undefined, prune: async () => undefined }),
  };

  /** Returns the newest backup of the cluster's state. */
  newestState(): Readonly<{ name: string; index: number; chunks: string[] }> | undefined {
    const name = this.#newestState;
    const [first, ...rest] = (this.#files.get(name) ?? []).map(
      (part) => BackupMessage.decode(part).message,
    );
    if (first?.$case !== 'header') return undefined;
    const chunks = rest.flatMap((one) =>
      one?.$case === 'chunk' ? Buffer.from(one.value).toString('base64') : [],
    );
    return { name, index: first.value.index, chunks };
  }

  readonly #store: BackupStore = {
    put: async (name, parts, signal) => {
      const sizeBytes = await this.#put(name, parts, signal);
      this.#newestState = name;
      return sizeBytes;
    },
    putStream: (name, parts, signal) => this.#put(name, parts, signal),
    list: async (start) =>
      [...this.#files]
        .filter(([name]) => name.startsWith(start))
        .map(([name, parts]) => ({ name, bytes: sizeOf(parts) })),
    read: async (name) => streamOf(this.#files.get(name) ?? []),
    remove: async (name) => {
      this.#files.delete(name);
      return 'removed';
    },
  };

  async #put(name: string, parts: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<number> {
    if (this.#files.has(name)) throw alreadyStored(name);
    this.writing += 1;
    try {
      const stored: Uint8Array[] = [];
      for await (const part of parts) stored.push(part);
      await sleep(this.#world.clock, STATE_MS, signal);
      this.#files.set(name, stored);
      return sizeOf(stored);
    } finally {
      this.writing -= 1;
    }
  }

  readonly #get: NodeGet = async ({ nodeId }, target, signal) => {
    await sleep(this.#world.clock, this.#world.delayMs(), signal);
    const host = this.#world.reach(nodeId);
    const [path, query] = target.split('?');
    const carried = await serveCarry(this.#world, nodeId, target, signal);
    if (carried !== undefined) return carried;
    if (path === VOLUME_REPORT_PATH) return { status: 200, chunks: streamOf([reportOf(host)]) };
    if (path === NODE_CONTENTS_PATH) {
      const { storage, problem } = this.#world.contentsOf(host);
      const { readyMs } = parseContentsQuery(new URLSearchParams(query));
      const files = host.tasks.running
        .filter((task) => readyMs?.has(task.id) && this.#world.behaviorOf(task).hasFiles)
        .map(({ serviceName }) => HeldStorage.fromPartial({ kind: 'files', service: serviceName }));
      const contents = { storage: [...storage, ...files], problem };
      const body = JSON.stringify(nodeContentsJson.encode(contents));
      return { status: 200, chunks: streamOf([body]) };
    }
    if (path === NODE_SOURCES_PATH) {
      const sources = new URLSearchParams(query).getAll('source');
      const states = sources.map((one) => [one, host.disk.has(one) ? 'present' : 'missing']);
      return { status: 200, chunks: streamOf([JSON.stringify(Object.fromEntries(states))]) };
    }
    if (path !== VOLUME_BACKUP_PATH) return { status: 200, chunks: streamOf([]) };
    const volume = new URLSearchParams(query).get('name') ?? '';
    const pauses = new URLSearchParams(query).has('maxPauseMs');
    return { status: 200, chunks: framedArchive(this.#archive(host, volume, pauses, signal)) };
  };

  async *#archive(
    host: Machine,
    volume: string,
    pauses: boolean,
    signal: AbortSignal,
  ): AsyncGenerator<Uint8Array> {
    const { changedAtMs, disk } = host;
    const lastWrite = disk.volumes.get(volume)?.lastWrite ?? 0;
    if (pauses) this.paused.add(host.id);
    await sleep(this.#world.clock, VOLUME_MS, signal).finally(() => this.paused.delete(host.id));
    if (host.changedAtMs !== changedAtMs) throw new Error('the connection was reset');
    this.volumes.set(volume, lastWrite);
    yield ARCHIVE;
  }
}

function reportOf({ disk }: Machine): string {
  const volumes = [...disk.volumes].filter(([name]) => !name.startsWith('/'));
  const own = volumes.map(([name, copy]) => ({
    name,
    driver: 'local',
    labels: { 'shoal.backup': 'live' },
    usedBytes: undefined,
    problem: '',
    isOutdated: copy.movedTo !== '',
    instance: {
      createdAtMs: disk.serialOf(copy),
      ageMs: 0,
      copyId: copy.id,
      setAsideFrom: '',
      hasStandaloneUser: false,
    },
  }));
  return JSON.stringify(volumeReportJson.encode({ own, mounted: [], warnings: [] }));
}

async function* streamOf<T>(parts: readonly T[]): AsyncGenerator<T> {
  yield* parts;
}

function sizeOf(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}
