import type { ClientSecrets, ContextFiles } from '../types.ts';

/** A context whose files are all here. */
export interface FetchedContext extends ContextFiles {
  /**
   * What a file has in it; undefined where there is none. Links are followed as far as they stay in the context. Throws
   * ShoalError `invalid-argument` for a folder and for a file larger than any Dockerfile.
   */
  read(path: string): Promise<Uint8Array | undefined>;
}

/** What a URL stood for: a lone Dockerfile has no context. */
export type RemoteContext =
  | Readonly<{ kind: 'files'; files: FetchedContext }>
  | Readonly<{ kind: 'dockerfile'; content: Uint8Array }>;

/**
 * Fetches contexts into folders of this host. Each is removed when it is closed, and at the next start after a crash. Errors are
 * ShoalError: `invalid-argument` for a broken archive or a wrong URL, `unavailable` for what cannot be fetched,
 * `resource-exhausted` when the disk would run full.
 */
export interface Contexts {
  /** Unpacks a tar stream, plain or compressed. */
  archive(tar: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<FetchedContext>;
  /** A git repository, or what an http(s) URL has: an archive or a Dockerfile. `client` opens private repositories. */
  remote(url: string, signal: AbortSignal, client?: ClientSecrets): Promise<RemoteContext>;
}
