// Finds the content that a project reads, but that its checkout lacks.

import { readdirSync, readFileSync, readlinkSync, realpathSync, statSync } from 'node:fs';
import { dirname, relative, resolve } from 'node:path';
import { isRemoteContext } from '../../../shared/docker/build-context.ts';
import type { ClientOutcome } from '../../../shared/git/protocol.ts';
import type { BuildOptions } from '../../build/build-options.ts';
import { dockerfileOf } from '../../build/io/build-files.ts';
import { contextFiles } from '../../build/io/context-files.ts';

/** The specification of Git LFS limits a pointer to this size. */
const MAX_POINTER_BYTES = 1_024;
const POINTER =
  /^version https:\/\/(git-lfs|hawser)\.github\.com\/spec\/v1\r?\n(.*\r?\n)*oid sha256:[0-9a-f]{64}\r?\nsize \d+/;
/** The kernel follows as many symbolic links in one path. */
const MAX_LINKS = 40;
const MAX_LISTED_FILES = 5;

/** Collects the submodules that have not been downloaded and the Git LFS pointers among the paths that a project reads. */
export class CheckoutGaps {
  readonly #root: string;
  readonly #downloaded: readonly string[];
  readonly #seen = new Set<string>();
  readonly #submodules = new Set<string>();
  readonly #pointers = new Set<string>();

  /** `downloaded` has the paths of the submodules that need no download, relative to `root`. */
  constructor(root: string, downloaded: readonly string[]) {
    this.#root = realpathSync(root);
    this.#downloaded = downloaded;
  }

  /** Records a path that the project reads. The path does not have to exist. */
  note(given: string): void {
    if (this.#seen.has(given)) return;
    this.#seen.add(given);
    const real = nearestExisting(resolve(given));
    if (!real.startsWith(`${this.#root}/`)) return;
    const [path, stats] = [relative(this.#root, real), statSync(real)];
    if (stats.isDirectory()) {
      // Git stores no empty directories, and creates one only in place of a submodule.
      if (!this.#downloaded.includes(path) && readdirSync(real).length === 0)
        this.#submodules.add(path);
    } else if (stats.size <= MAX_POINTER_BYTES && POINTER.test(readFileSync(real, 'latin1'))) {
      this.#pointers.add(path);
    }
  }

  /** Returns the outcome with which the deployment must end, or undefined if it has read only complete files. */
  outcome(): ClientOutcome | undefined {
    if (this.#submodules.size > 0) return { kind: 'incomplete', submodules: [...this.#submodules] };
    const { size } = this.#pointers;
    if (size === 0) return undefined;
    const listed = [...this.#pointers].slice(0, MAX_LISTED_FILES).join(', ');
    const more = size > MAX_LISTED_FILES ? ` and ${size - MAX_LISTED_FILES} more files` : '';
    return {
      kind: 'failed',
      message: `${listed}${more} ${size === 1 ? 'is' : 'are'} stored in Git LFS, which is not supported. Commit the content itself, or download it in the Dockerfile. If a build does not need a file, exclude the file in .dockerignore`,
    };
  }
}

/** Lists the contexts of a build without reading their content, which reports each of their paths to the observer of reads. */
export async function listContexts(options: BuildOptions): Promise<void> {
  const isLocal = (context: string) => !isRemoteContext(context);
  if (isLocal(options.directory))
    Array.from(await contextFiles(options.directory, await dockerfileOf(options)));
  for (const context of Object.values(options.contexts).filter(isLocal))
    Array.from(await contextFiles(context));
}

/** Returns the real path of a file, or else that of the last directory on the way to it. It follows dangling links too. */
function nearestExisting(path: string, links = 0): string {
  try {
    return realpathSync.native(path);
  } catch {
    const parent = nearestExisting(dirname(path), links);
    const target = links < MAX_LINKS ? linkTarget(path) : undefined;
    return target === undefined ? parent : nearestExisting(resolve(parent, target), links + 1);
  }
}

function linkTarget(path: string): string | undefined {
  try {
    return readlinkSync(path);
  } catch {
    return undefined;
  }
}
