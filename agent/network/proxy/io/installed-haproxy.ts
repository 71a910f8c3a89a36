import { existsSync, statSync } from 'node:fs';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { run } from '../../kernel/io/run.ts';
import type { HaproxyBinary } from '../haproxy/types.ts';
import { parseVersion, requireSupported } from '../haproxy/version.ts';

/** The directories that are searched for the binary. Each is visible in the proxy's sandbox. */
const SEARCH_PATH = ['/usr/local/sbin', '/usr/sbin', '/usr/bin', '/sbin'];
/** An update replaces several libraries in a row. One reload follows once none has changed for this long. */
const SETTLE_MS = 5_000;

/** `file` identifies the binary alone, and `libraries` are the paths from which it loads its shared libraries. */
type Known = Readonly<{ binary: HaproxyBinary; file: string; libraries: readonly string[] }>;

/** Finds the host's HAProxy. It runs the binary only when the file or one of its libraries has changed. */
export class InstalledHaproxy {
  readonly #candidates: readonly string[];
  #known: Known | undefined;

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
      'haproxy is not installed: run "shoal node setup" on this host',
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
    const known = this.#known;
    const file = identify([path]);
    if (
      known?.file === file &&
      (known.binary.id === identify([path, ...known.libraries]) || this.#isChanging(known))
    )
      return known.binary;
    const libraries = await librariesOf(path);
    const id = identify([path, ...libraries]);
    const { stdout, stderr } = await run(path, ['-v']);
    const version = parseVersion(stdout);
    if (version === undefined) {
      const reason = stderr.trim().split('\n')[0] || 'it prints no version';
      throw new ShoalError(
        'failed-precondition',
        `${path} does not work (${reason}): reinstall HAProxy`,
      );
    }
    this.#known = { binary: { id, version }, file, libraries };
    return this.#known.binary;
  }

  #isChanging({ libraries }: Known): boolean {
    return libraries.some((path) => {
      const changedAtMs = statSync(path, { throwIfNoEntry: false })?.ctimeMs ?? 0;
      return Math.abs(systemClock.now() - changedAtMs) < SETTLE_MS;
    });
  }
}

/** Returns a string that changes when one of the files is replaced or removed. */
function identify(paths: readonly string[]): string {
  return paths
    .map((path) => {
      const file = statSync(path, { throwIfNoEntry: false });
      return `${path} ${file?.ino} ${file?.size} ${file?.mtimeMs}`;
    })
    .join('\n');
}

/** With this variable, the dynamic linker lists a program's libraries instead of running it. A static binary has none. */
async function librariesOf(path: string): Promise<string[]> {
  const { stdout } = await run('env', ['LD_TRACE_LOADED_OBJECTS=1', path, '-v']);
  return stdout.match(/(?<=\s)\/.*(?= \(0x[\da-f]+\)$)/gm) ?? [];
}
