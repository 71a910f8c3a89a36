import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { zstdDecompressSync } from 'node:zlib';
import type { ExecutionContext } from 'ava';

/** Every release, from the oldest to the newest. */
export const RELEASES = [
  { commit: 'faa161a', version: '0.1.0' },
  { commit: 'b03e9246', version: '0.1.0' },
  { commit: '2ad154a9', version: '0.2.0' },
  { commit: '16ae15a1', version: '0.3.0' },
  { commit: '7149fa48', version: '0.4.0' },
  { commit: 'b0dae96c', version: '0.5.0' },
  { commit: 'a48e61f88', version: '0.6.0' },
  { commit: '6edf94598', version: '0.7.0' },
] as const;

export type Commit = (typeof RELEASES)[number]['commit'];
export type HostName = 'h1' | 'h2';
export type Json = Readonly<Record<string, unknown>>;

/** Returns the commits of a release and of all later ones. */
export function commitsSince(first: Commit): Commit[] {
  const commits = RELEASES.map(({ commit }) => commit);
  return commits.slice(commits.indexOf(first));
}

/** A temporary copy of the directories and reports of a release's cluster. */
export class Fixture {
  readonly commit: Commit;
  readonly #directory = mkdtempSync(join(tmpdir(), 'shoal-released-'));
  readonly #report: Record<HostName, Json>;

  constructor(t: ExecutionContext, commit: Commit) {
    this.commit = commit;
    t.teardown(() => rmSync(this.#directory, { recursive: true }));
    const archive = readFileSync(join(import.meta.dirname, `${commit}-cluster.tar.zst`));
    execFileSync('tar', ['-x', '-C', this.#directory], { input: zstdDecompressSync(archive) });
    this.#report = JSON.parse(this.text('report.json'));
  }

  /** Reports whether this release is `commit` or a later one. */
  isSince(commit: Commit): boolean {
    return commitsSince(commit).includes(this.commit);
  }

  path(...parts: string[]): string {
    return join(this.#directory, ...parts);
  }

  /** Returns the content of a file, or an empty string if it does not exist. */
  text(...parts: string[]): string {
    return existsSync(this.path(...parts)) ? readFileSync(this.path(...parts), 'utf8') : '';
  }

  /** Returns the release's response to a `GET` request, or an empty object if it had none. */
  response(path: string, host: HostName = 'h1'): Json {
    return (this.#report[host][path] ?? {}) as Json;
  }

  /** Like `response`, for a list. `field` selects the list in a response that is an object. */
  list(path: string, field?: string, host: HostName = 'h1'): readonly Json[] {
    const list = field ? this.response(path, host)[field] : this.#report[host][path];
    return (list ?? []) as Json[];
  }
}

/** Returns a list as an object whose keys are the values of `field`. */
export function keyedBy(field: string, list: readonly object[]): Json {
  return Object.fromEntries(list.map((one) => [(one as Json)[field], one]));
}
