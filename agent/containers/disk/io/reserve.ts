import {
  existsSync,
  mkdirSync,
  readdirSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import type { Clock } from '../../../../shared/clock.ts';
import { MIB } from '../../../../shared/docker/units.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { isDiskFault, isOutOfSpace } from '../../../../shared/reasons/disk-errors.ts';
import { run } from '../../../network/kernel/io/run.ts';
import type { Reserve } from '../monitor.ts';
import { CONTAINERD_DATABASE, diskUsage, RESERVE_FILE } from './usage.ts';

const DATABASES = [CONTAINERD_DATABASE, 'io.containerd.snapshotter.v1.overlayfs/metadata.db'];
const MAX_RESERVE_BYTES = 16 * MIB;
/** Maximum fraction of a disk that the reserved space can take. This limit matters on small disks. */
const MAX_RESERVE_RATIO = 1 / 16;
const RESERVE_INODES = 64;
/** Free space and inodes that are enough to remove one container or image, or to create a new Raft log segment. */
const HEADROOM_BYTES = MIB;
const HEADROOM_INODES = 8;
const INODE_PREFIX = 'inode-';
/** Unit of `Stats.blocks`. */
const BLOCK_BYTES = 512;
/**
 * Delay before retrying a preallocation that failed or had no effect, for example on a file system without
 * fallocate(2).
 */
const RETRY_MS = 600_000;

/**
 * Makes sure that containers and images can still be removed when the disk is full. It does so in two ways.
 *
 * containerd must write to its databases before it deletes anything. Blocks beyond the end of the database files are
 * preallocated, so a container that keeps filling the disk cannot take them.
 *
 * All other writes use a reserve of blocks and inodes in `<state>/reserve`. The reserve is released on demand and in
 * small parts, because a container that keeps filling the disk takes whatever is released.
 */
export class DiskReserve implements Reserve {
  readonly #stateDir: string;
  readonly #file: string;
  readonly #directory: string;
  readonly #clock: Clock;
  #retryAtMs = Number.NEGATIVE_INFINITY;
  #hasAllInodes = false;

  constructor(stateDir: string, clock: Clock) {
    this.#stateDir = stateDir;
    this.#file = join(stateDir, RESERVE_FILE);
    this.#directory = dirname(this.#file);
    this.#clock = clock;
  }

  async replenish(): Promise<void> {
    if (this.#clock.monotonicMs() < this.#retryAtMs) return;
    try {
      await this.#replenish();
    } catch (error) {
      // The disk filled up or failed while the reserved space was being allocated. DiskMonitor reports disk faults.
      if (isDiskFault(error)) return;
      this.#retryAtMs = this.#clock.monotonicMs() + RETRY_MS;
      throw error;
    }
  }

  ensureHeadroom(): void {
    const { freeBytes, freeInodes, totalInodes, isWritable } = diskUsage(this.#stateDir);
    if (!isWritable || !existsSync(this.#file)) return;
    try {
      if (totalInodes > 0 && freeInodes < HEADROOM_INODES) this.#releaseInodes();
      if (freeBytes < HEADROOM_BYTES && !this.#canWrite()) {
        truncateSync(this.#file, Math.max(0, statSync(this.#file).size - HEADROOM_BYTES));
      }
    } catch (error) {
      // Ignore disk errors here. The operation that needs the free space fails as well and reports the error.
      if (!isDiskFault(error)) throw error;
    }
  }

  async #replenish(): Promise<void> {
    const { totalBytes, freeInodes, totalInodes, isWritable } = diskUsage(this.#stateDir);
    if (!isWritable) return;
    const reserveBytes = Math.min(MAX_RESERVE_BYTES, Math.floor(totalBytes * MAX_RESERVE_RATIO));
    const marginBytes = Math.floor(reserveBytes / 4);
    for (const name of DATABASES) {
      const path = join(this.#stateDir, 'containerd', name);
      const size = statSync(path, { throwIfNoEntry: false })?.size;
      if (size !== undefined) await this.#allocate(path, size + marginBytes, ['--keep-size']);
    }
    if (!this.#hasAllInodes && (totalInodes === 0 || freeInodes > 2 * RESERVE_INODES)) {
      mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
      for (let index = 0; index < RESERVE_INODES; index++) {
        writeFileSync(join(this.#directory, `${INODE_PREFIX}${index}`), '', { flag: 'a' });
      }
      this.#hasAllInodes = true;
    }
    if (existsSync(this.#directory)) await this.#allocate(this.#file, reserveBytes, []);
  }

  /** Preallocates the first `bytes` of a file, unless that would leave too little free space on the disk. */
  async #allocate(path: string, bytes: number, flags: readonly string[]): Promise<void> {
    const missingBytes = () =>
      bytes - (statSync(path, { throwIfNoEntry: false })?.blocks ?? 0) * BLOCK_BYTES;
    const missing = missingBytes();
    if (missing <= 0 || diskUsage(dirname(path)).freeBytes < missing + 2 * HEADROOM_BYTES) return;
    const { status, stderr } = await run('fallocate', [...flags, '--length', `${bytes}`, path]);
    if (status !== 0) throw new ShoalError('internal', `${path}: ${stderr.trim()}`);
    if (missingBytes() >= missing) this.#retryAtMs = this.#clock.monotonicMs() + RETRY_MS;
  }

  #releaseInodes(): void {
    const names = readdirSync(this.#directory).filter((name) => name.startsWith(INODE_PREFIX));
    this.#hasAllInodes = false;
    for (const name of names.slice(0, HEADROOM_INODES)) rmSync(join(this.#directory, name));
  }

  /** Tests with a real write, because statfs(2) does not count the blocks that only root can use. */
  #canWrite(): boolean {
    const probe = join(this.#directory, 'probe');
    try {
      writeFileSync(probe, Buffer.alloc(HEADROOM_BYTES / 2));
      return true;
    } catch (error) {
      if (isOutOfSpace(error)) return false;
      throw error;
    } finally {
      rmSync(probe, { force: true });
    }
  }
}
