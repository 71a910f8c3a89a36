import { existsSync, statSync } from 'node:fs';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { run } from '../../kernel/io/run.ts';
import type { HaproxyBinary } from '../haproxy/types.ts';
import { parseVersion, requireSupported } from '../haproxy/version.ts';

/** The directories that are searched for the binary. Each is visible in the proxy's sandbox. */
const SEARCH_PATH = ['/usr/local/sbin', '/usr/sbin', '/usr/bin', '/sbin'];

/** Finds the host's HAProxy. It runs the binary only when the file has changed. */
export class InstalledHaproxy {
  readonly #candidates: readonly string[];
  #known: HaproxyBinary | undefined;

  constructor(candidates: readonly string[] = SEARCH_PATH.map((path) => `${path}/haproxy`)) {
    this.#candidates = candidates;
  }

  /** Returns the first candidate that exists, and prefers one that is listed in `preferred`. */
  path(preferred: readonly string[] = []): string {
    const existing = this.#candidates.filter((each) => existsSync(each));
    const path = existing.find((each) => preferred.includes(each)) ?? existing[0];
    if (path !== undefined) return path;
    throw new ShoalError(
      'failed-precondition',
      'haproxy is not installed: run "shoal setup" on this host',
    );
  }

  /** Returns the reason why this host could not serve routes with its HAProxy, if there is one. */
  async problem(): Promise<string | undefined> {
    try {
      requireSupported((await this.describe()).version);
      return undefined;
    } catch (error) {
      return messageOf(error);
    }
  }

  /** Describes the file at `path`. Throws if it does not run. */
  async describe(path = this.path()): Promise<HaproxyBinary> {
    const { ino, size, mtimeMs } = statSync(path);
    const id = `${path} ${ino} ${size} ${mtimeMs}`;
    if (this.#known?.id === id) return this.#known;
    const { stdout, stderr } = await run(path, ['-v']);
    const version = parseVersion(stdout);
    if (version === undefined) {
      const reason = stderr.trim().split('\n')[0] || 'it prints no version';
      throw new ShoalError(
        'failed-precondition',
        `${path} does not work (${reason}): reinstall HAProxy`,
      );
    }
    this.#known = { id, version };
    return this.#known;
  }
}
