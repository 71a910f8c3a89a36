import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync, utimesSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { unescape as decoded } from 'node:querystring';
import { ShoalError } from '../../../../shared/errors.ts';
import { writeStreamToFile } from '../../../../shared/io/write-stream.ts';
import { lruCache } from '../../../../shared/lru-cache.ts';
import type { ProxySettings } from '../../../../shared/model/network/http-proxy.ts';
import type { ContainerdImages } from '../../../image/images.ts';
import type { DownloadedUrl, UrlVersion } from '../../../image/types.ts';
import { parseGitUrl } from '../../context/git-url.ts';
import { contextPath } from '../../context/io/context-path.ts';
import { fetchRepository } from '../../context/io/git.ts';
import type { CopySource } from '../../plan-types.ts';
import type { BuildRequest } from '../../types.ts';
import { emptyDirectory } from './empty-directory.ts';

export type RemoteSource = Extract<CopySource, { kind: 'url' | 'git' }>;

/** Files that ADD has fetched. `pattern` selects a directory or a single file in `folder`. */
export type RemoteFiles = Readonly<{ folder: string; pattern: string }>;

type Build = Pick<BuildRequest, 'client'>;
type Url = Extract<RemoteSource, { kind: 'url' }>;
type Downloads = Pick<ContainerdImages, 'downloadChanged'>;
/**
 * `digest` identifies the content. `files` is absent if the download was skipped because the content has not changed
 * since an earlier build.
 */
type Found = Readonly<{ digest: string; files?: RemoteFiles }>;

const SHA256 = /^sha256:[0-9a-f]{64}$/;
const DEFAULT_FILE_NAME = 'download';
const MAX_CACHED_URLS = 1_000;

/**
 * Fetches the URL and Git sources of ADD, once per build. A file that has not changed since an earlier build is
 * downloaded only if a step needs it.
 */
export class RemoteSources {
  readonly #directory: string;
  readonly #downloads: Downloads;
  readonly #proxies: ProxySettings;
  readonly #found = new WeakMap<object, Map<string, Promise<Found>>>();
  /** The last known version and digest of each URL, with the most recently used entry last. */
  readonly #versions = lruCache<Readonly<{ version: UrlVersion; digest: string }>>(MAX_CACHED_URLS);

  /** `directory` is an on-disk directory for fetched files. Nothing else may use it. */
  constructor(directory: string, downloads: Downloads, proxies: ProxySettings) {
    this.#directory = directory;
    this.#downloads = downloads;
    this.#proxies = proxies;
    emptyDirectory(directory);
  }

  /**
   * Returns the digest of a source. Fetched files are kept until `releaseBuild(build)`. Throws `invalid-argument` on a
   * checksum mismatch.
   */
  async digest(source: RemoteSource, build: Build, signal: AbortSignal): Promise<string> {
    return (await this.#resolve(source, build, signal)).digest;
  }

  async get(source: RemoteSource, build: Build, signal: AbortSignal): Promise<RemoteFiles> {
    const { digest, files } = await this.#resolve(source, build, signal);
    if (files !== undefined) return files;
    if (source.kind === 'git')
      throw new ShoalError('internal', `the checkout of ${source.url} is missing`);
    const now = await this.#fetchOnce(build, `files ${JSON.stringify(source)}`, (directory) =>
      this.#file(source, {}, directory, signal),
    );
    if (now.digest === digest && now.files !== undefined) return now.files;
    throw new ShoalError('unavailable', `${source.url} changed during the build: retry the build`);
  }

  async releaseBuild(build: object): Promise<void> {
    for (const fetching of this.#found.get(build)?.values() ?? []) {
      const files = (await fetching.catch(() => undefined))?.files;
      if (files !== undefined) await rm(files.folder, { recursive: true, force: true });
    }
    this.#found.delete(build);
  }

  #resolve(source: RemoteSource, build: Build, signal: AbortSignal): Promise<Found> {
    return this.#fetchOnce(build, JSON.stringify(source), (directory) => {
      if (source.kind === 'git') return this.#repository(source, build, directory, signal);
      return this.#file(source, this.#versions.get(source.url)?.version ?? {}, directory, signal);
    });
  }

  #fetchOnce(
    build: object,
    key: string,
    fetch: (directory: string) => Promise<Found>,
  ): Promise<Found> {
    const ofBuild = this.#found.get(build) ?? new Map<string, Promise<Found>>();
    this.#found.set(build, ofBuild);
    const known = ofBuild.get(key) ?? this.#fetch(fetch);
    ofBuild.set(key, known);
    return known;
  }

  async #fetch(fetch: (directory: string) => Promise<Found>): Promise<Found> {
    const directory = mkdtempSync(join(this.#directory, 'remote-'));
    let found: Found | undefined;
    try {
      found = await fetch(directory);
      return found;
    } finally {
      if (found?.files === undefined) rmSync(directory, { recursive: true, force: true });
    }
  }

  async #repository(
    { url, keepGitDir, checksum }: Extract<RemoteSource, { kind: 'git' }>,
    { client }: Build,
    directory: string,
    signal: AbortSignal,
  ): Promise<Found> {
    const source = parseGitUrl(url);
    if (source === undefined)
      throw new ShoalError('invalid-argument', `"${url}" is not a git repository`);
    const commit = await fetchRepository(source, directory, {
      proxies: this.#proxies,
      keepGitDir,
      client,
      signal,
    });
    if (checksum !== '' && !commit.startsWith(checksum)) throw mismatch(url, checksum, commit);
    if ((await contextPath(directory, source.folder)) === undefined) {
      throw new ShoalError('not-found', `${url} has no directory "${source.folder}"`);
    }
    const digest = `git ${commit} ${source.folder} ${keepGitDir}`;
    return { digest, files: { folder: directory, pattern: source.folder || '.' } };
  }

  /** Downloads a URL. If the server's copy still matches the known `version`, returns only the digest. */
  async #file(
    { url, checksum }: Url,
    version: UrlVersion,
    directory: string,
    signal: AbortSignal,
  ): Promise<Found> {
    if (checksum !== '' && !SHA256.test(checksum)) {
      throw new ShoalError(
        'invalid-argument',
        `invalid checksum "${checksum}": expected sha256:<64 hex digits>`,
      );
    }
    const found = await this.#downloads.downloadChanged(url, version, signal);
    const pattern = nameOf(url);
    const digest =
      found === undefined
        ? (this.#versions.get(url)?.digest ?? '')
        : await store(found, join(directory, pattern), signal);
    if (checksum !== '' && checksum !== digest) throw mismatch(url, checksum, digest);
    this.#versions.set(url, { version: found?.version ?? version, digest });
    const named = `${pattern} ${digest}`;
    return found === undefined
      ? { digest: named }
      : { digest: named, files: { folder: directory, pattern } };
  }
}

/** Writes a download to `path` and returns its digest. The modification time comes from the Last-Modified header. */
async function store(
  { version, data }: DownloadedUrl,
  path: string,
  signal: AbortSignal,
): Promise<string> {
  const hash = createHash('sha256');
  const hashed = async function* () {
    for await (const part of data) {
      hash.update(part);
      yield part;
    }
  };
  await writeStreamToFile(path, hashed(), { mode: 0o600, signal });
  const modifiedMs = Date.parse(version.lastModified ?? '');
  if (modifiedMs >= 0) utimesSync(path, modifiedMs / 1000, modifiedMs / 1000);
  return `sha256:${hash.digest('hex')}`;
}

function nameOf(url: string): string {
  const name = basename(decoded(new URL(url).pathname));
  return name === '' || name === '.' || name === '..' || name.includes('\0')
    ? DEFAULT_FILE_NAME
    : name;
}

function mismatch(url: string, wanted: string, found: string): ShoalError {
  return new ShoalError(
    'invalid-argument',
    `digest mismatch for ${url}: got ${found}, expected ${wanted}`,
  );
}
