import type { Socket } from 'node:net';

/** Serves clients that speak HTTP/2 on the Engine API's listeners, such as BuildKit clients. */
export interface Http2Handler {
  /** Reports whether a request for this path, without its version prefix, can upgrade to HTTP/2. */
  serves(path: string): boolean;
  /** Takes over a connection. `path` is undefined if the client started with HTTP/2 instead of upgrading. */
  accept(
    path: string | undefined,
    headers: Readonly<Record<string, readonly string[] | undefined>>,
    socket: Socket,
  ): void;
  /** Resolves when all pending writes are done. */
  close(): Promise<void>;
}
