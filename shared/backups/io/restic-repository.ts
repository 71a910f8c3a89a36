import { text } from 'node:stream/consumers';
import { messageOf, ShoalError } from '../../errors.ts';
import { damaged } from '../format.ts';
import { parseBackupName } from '../names.ts';
import type { ResticAccess } from '../restic-access.ts';
import {
  hasSkippedSnapshot,
  isResticError,
  parseSizes,
  parseSnapshots,
  parseSummary,
  ResticError,
  SHOAL_TAG,
  type Snapshot,
} from '../restic-output.ts';
import { type ResticCall, runRestic } from './restic-process.ts';

/** `problem` is set if snapshots or sizes are missing from the listing. */
export type Listing = Readonly<{ snapshots: readonly Snapshot[]; problem: string | undefined }>;

type Options = Omit<ResticCall, 'access' | 'env' | 'args' | 'stallMs'> &
  Readonly<{ stallMs?: number }>;

/** Limits the first contact, because restic 0.18 retries an unreachable server for 15 minutes. */
const CONTACT_MS = 60_000;
/** restic reads no input while it uploads up to 80 MiB, and prints nothing while it loads the index. */
const STALL_MS = 20 * 60_000;
const PRUNE_MS = 6 * 3_600_000;

/**
 * Runs restic's commands on a repository in which each backup file is one snapshot. Reading takes no lock, so it writes
 * nothing to the repository and is not blocked by the lock of a lost leader.
 */
export class ResticRepository {
  readonly #access: ResticAccess;
  readonly #env: NodeJS.ProcessEnv;

  /** `env` is restic's environment, apart from that of `access`. */
  constructor(access: ResticAccess, env: NodeJS.ProcessEnv) {
    this.#access = access;
    this.#env = env;
  }

  /** Throws unless the repository exists and the passphrase opens it. */
  async check(signal?: AbortSignal): Promise<void> {
    await this.#run(['cat', 'config', '--no-lock', '--no-cache'], { stallMs: CONTACT_MS, signal });
  }

  /** Creates the repository. restic never overwrites an existing one. */
  async create(signal: AbortSignal): Promise<void> {
    await this.#run(['init'], { writes: true, stallMs: CONTACT_MS, signal });
  }

  /** Lists Shoal's snapshots, oldest first. */
  async list(signal?: AbortSignal): Promise<Listing> {
    const options = ['--json', '--no-lock', '--tag', SHOAL_TAG];
    let problem: string | undefined;
    const onStderr = (stderr: string) => {
      if (hasSkippedSnapshot(stderr))
        problem = new ResticError(stderr, this.#access.secrets).message;
    };
    const snapshots = parseSnapshots(
      await this.#run(['snapshots', ...options], { signal, onStderr }),
    );
    if (snapshots.every(({ bytes }) => bytes !== undefined)) return { snapshots, problem };
    try {
      const sizes = parseSizes(await this.#run(['find', ...options, '*'], { signal }));
      return {
        snapshots: snapshots.map((one) => ({ ...one, bytes: one.bytes ?? sizes.get(one.id) })),
        problem,
      };
    } catch (error) {
      signal?.throwIfAborted();
      return { snapshots, problem: problem ?? messageOf(error) };
    }
  }

  /** Stores a file as a snapshot, which exists only if `input` has ended without an error. */
  async store(
    name: string,
    input: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<Snapshot & { bytes: number }> {
    // All backups of a volume have the same path, so that "restic dump --path" finds the latest.
    const volume = parseBackupName(name)?.volume;
    const path = volume ? `/${volume}.tar` : `/${name}`;
    const args = [
      ...['backup', '--json', '--quiet', '--force', '--stdin', `--stdin-filename=${path}`],
      ...['--host', SHOAL_TAG, '--tag', SHOAL_TAG, `--tag=${name}`],
    ];
    return { ...parseSummary(await this.#run(args, { input, writes: true, signal })), name, path };
  }

  /**
   * Yields the file of a snapshot, and throws a BackupFileError if its data is damaged. It uses no cache, which would
   * hide a damaged index. Without a lock, a concurrent prune can move the data, so a failed read is continued once.
   */
  async *read({ id, path }: Snapshot, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
    let sentBytes = 0;
    for (let attempt = 1; ; attempt++) {
      try {
        let skipBytes = sentBytes;
        for await (const chunk of this.#stream(['dump', '--no-lock', '--no-cache', id, path], {
          signal,
        })) {
          const rest = chunk.subarray(skipBytes);
          skipBytes -= chunk.length - rest.length;
          sentBytes += rest.length;
          if (rest.length > 0) yield rest;
        }
        return;
      } catch (error) {
        if (attempt === 1 && error instanceof ResticError) continue;
        throw isResticError(error, 'damaged') ? damaged(error.message, error) : error;
      }
    }
  }

  /** Removes the locks that are older than 30 minutes, and those of this host's processes that have exited. */
  async removeStaleLocks(signal: AbortSignal): Promise<void> {
    await this.#run(['unlock'], { writes: true, signal });
  }

  /** Removes snapshots. It needs the exclusive lock. restic 0.18 also succeeds if the repository has refused the removal. */
  async forget(ids: readonly string[], signal: AbortSignal): Promise<void> {
    // Without ids, restic would apply its own retention policy.
    if (ids.length === 0) throw new ShoalError('internal', 'no snapshots are selected');
    await this.#run(['forget', '--quiet', ...ids], { writes: true, signal });
  }

  /**
   * Removes the data that no snapshot uses. It needs the exclusive lock. restic rewrites partly used pack files before it
   * deletes them, and `maxRepackBytes` limits the space that this takes.
   */
  async prune(signal: AbortSignal, maxRepackBytes = Number.POSITIVE_INFINITY): Promise<void> {
    const limit = Number.isFinite(maxRepackBytes) ? [`--max-repack-size=${maxRepackBytes}`] : [];
    await this.#run(['prune', '--quiet', ...limit], { writes: true, stallMs: PRUNE_MS, signal });
  }

  #run(args: readonly string[], options: Options): Promise<string> {
    return text(this.#stream(args, options));
  }

  #stream(args: readonly string[], options: Options): AsyncGenerator<Uint8Array> {
    return runRestic({ access: this.#access, env: this.#env, args, stallMs: STALL_MS, ...options });
  }
}
