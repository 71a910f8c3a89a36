import { randomUUID } from 'node:crypto';
import { readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ShoalError } from '../../../../shared/errors.ts';
import { parseJson } from '../../../../shared/json/fields.ts';
import { arrayOf, isString } from '../../../../shared/json/shape.ts';
import { contextPath } from '../../../builder/context/io/context-path.ts';
import type { FetchedContext } from '../../../builder/context/types.ts';
import type { Session, SessionCall } from '../sessions.ts';
import type { ContextCache } from './context-cache.ts';
import { filesIn } from './received-tree.ts';
import type { Received, TreeThread } from './tree-thread.ts';

const DIFF_COPY = '/moby.filesync.v1.FileSync/DiffCopy';
/** Far larger than any real Dockerfile or .dockerignore file. */
const MAX_TEXT_BYTES = 8 * 1024 * 1024;
const ROOT_PATH = '.';
/** Metadata file that lists the paths that the last build requested. */
const REQUESTED_PATHS_FILE = 'asked.json';
/** Metadata file with an id that is regenerated whenever the files change. */
const VERSION = 'version';

export type SessionFilesOptions = Readonly<{
  session: Session;
  /** Name by which the client identifies the directory. */
  name: string;
  /** Patterns of files that are not transferred. */
  exclude: readonly string[];
  /** Builds with the same key share cached files. Without a key, nothing is cached. */
  key: string | undefined;
  folders: ContextCache;
  thread: TreeThread;
  onReceived?: (received: Received) => void;
}>;

/** A directory on the client. Only the files that a build needs and that changed since the last build are fetched. */
export class SessionFiles implements FetchedContext {
  readonly #options: SessionFilesOptions;
  /** Paths that have been fetched, including their descendants. */
  readonly #paths = new Set<string>();
  /** Paths that this build has requested. */
  readonly #requested = new Set<string>();
  #directory: string | undefined;
  #version: string | undefined;
  #bytes = 0;
  #isComplete = true;
  /** Serializes transfers. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(options: SessionFilesOptions) {
    this.#options = options;
  }

  directory(paths: readonly string[], signal: AbortSignal): Promise<string> {
    const fetched = this.#last.then(() => this.#fetch(paths, signal));
    this.#last = fetched.catch(() => undefined); // The caller receives the error through `fetched`.
    return fetched;
  }

  /** Identifies the directory's content. Equal versions mean equal files. */
  get version(): string | undefined {
    return this.#version;
  }

  async read(path: string): Promise<Uint8Array | undefined> {
    const directory = await this.directory([path], this.#options.session.closed);
    const found = await contextPath(directory, path);
    if (found === undefined) return undefined;
    const file = await stat(found);
    if (!file.isFile()) throw new ShoalError('invalid-argument', `${path} is not a file`);
    if (file.size > MAX_TEXT_BYTES) {
      throw new ShoalError('invalid-argument', `${path} is too large: ${file.size} bytes`);
    }
    return readFile(found);
  }

  async close(): Promise<void> {
    await this.#last;
    const directory = this.#directory;
    this.#directory = undefined;
    if (directory === undefined) return;
    const shouldCache = this.#isComplete && this.#options.key !== undefined && this.#bytes > 0;
    if (shouldCache) {
      const [path, requested] = [
        join(directory, REQUESTED_PATHS_FILE),
        JSON.stringify([...this.#requested]),
      ];
      if ((await textOr(path)) !== requested) await writeFile(path, requested);
    }
    await this.#options.folders.release(directory, this.#bytes, shouldCache);
  }

  async #fetch(paths: readonly string[], signal: AbortSignal): Promise<string> {
    signal.throwIfAborted();
    const { session, folders, thread, key, onReceived } = this.#options;
    const isFirst = this.#directory === undefined;
    this.#directory ??= await folders.take(key ?? `once ${session.id}`);
    for (const path of paths) this.#requested.add(relative(path));
    const missing = [...this.#requested].filter((path) => !this.#has(path));
    // A build requests paths one COPY at a time. Include the previous build's paths, so that the files that later COPY
    // steps need are not treated as deleted.
    if (isFirst) missing.push(...(await previouslyRequested(this.#directory)));
    if (missing.length === 0) return filesIn(this.#directory);
    for (const path of missing) this.#paths.add(path);
    this.#isComplete = false;
    const open = (stop: AbortSignal) => this.#call(stop);
    const directory = this.#directory;
    const received = await folders.whileSpaceIsFree(signal, (limited) =>
      thread.receive(open, directory, { onlyAdds: !isFirst, signal: limited }),
    );
    this.#isComplete = true;
    this.#bytes = received.allBytes;
    if (key !== undefined) await this.#updateVersion(this.#directory, received);
    onReceived?.(received);
    return filesIn(this.#directory);
  }

  async #updateVersion(directory: string, { hasChanged }: Received): Promise<void> {
    const path = join(directory, VERSION);
    this.#version = hasChanged ? undefined : (this.#version ?? (await textOr(path)));
    if (this.#version !== undefined) return;
    this.#version = randomUUID();
    await writeFile(path, this.#version);
  }

  #has(path: string): boolean {
    const names = path.split('/');
    const prefixes = names.map((_, i) => names.slice(0, i + 1).join('/'));
    return [ROOT_PATH, ...prefixes].some((each) => this.#paths.has(each));
  }

  #call(signal: AbortSignal): SessionCall {
    const { session, name, exclude } = this.#options;
    const paths = this.#paths.has(ROOT_PATH) ? [] : [...this.#paths];
    return callForFiles(session, name, { paths, exclude, signal });
  }
}

/** Starts a transfer of `paths` from the client's directory `name`. An empty list selects the whole directory. */
export function callForFiles(
  session: Session,
  name: string,
  options: Readonly<{ paths: readonly string[]; exclude: readonly string[]; signal: AbortSignal }>,
): SessionCall {
  if (!session.offers(DIFF_COPY)) {
    throw new ShoalError(
      'failed-precondition',
      'the client did not provide any files for this build',
    );
  }
  const metadata = [
    ...headers('dir-name', [name]),
    ...headers('followpaths', options.paths),
    ...headers('exclude-patterns', options.exclude),
  ];
  return session.call(DIFF_COPY, { metadata, signal: options.signal });
}

async function previouslyRequested(directory: string): Promise<readonly string[]> {
  const requested = parseJson((await textOr(join(directory, REQUESTED_PATHS_FILE))) ?? '[]');
  return arrayOf(isString)(requested) ? (requested as string[]) : [];
}

/** Reads a text file. Returns undefined if it does not exist, as in a new directory. */
async function textOr(path: string): Promise<string | undefined> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}

/**
 * Header values must be ASCII. If any value is not, all values are percent-encoded and an extra header signals this.
 */
function headers(name: string, values: readonly string[]): [string, string][] {
  if (values.every((value) => /^[\x20-\x7e]*$/.test(value))) {
    return values.map((value) => [name, value]);
  }
  const encoded = values.map((value): [string, string] => [name, encodeURIComponent(value)]);
  return [...encoded, [`${name}-encoded`, '1']];
}

function relative(path: string): string {
  const names = path.split('/').filter((name) => name !== '' && name !== '.');
  return names.join('/') || ROOT_PATH;
}
