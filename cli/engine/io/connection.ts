import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Duplex, Readable } from 'node:stream';
import type { HttpRoute } from '../../../shared/io/http-request.ts';
import type { Greeting } from '../relay-protocol.ts';

export const DEFAULT_SOCKET = '/run/shoal/shoal.sock';
/** Timeout for reaching one daemon when another one can be tried, and for a daemon's response to a ping. */
export const PROBE_TIMEOUT_MS = 10_000;

/** Reports whether shoald runs on this machine. The socket's directory also exists while shoald restarts. */
export function isShoalHost(): boolean {
  return existsSync(dirname(DEFAULT_SOCKET));
}

/** The path to one daemon, over which a command sends all of its requests. */
export interface Connection {
  readonly route: HttpRoute;
  /** The path prefix and the headers that every request needs, if any. */
  readonly pathPrefix?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** False after the connection has failed. */
  readonly isOpen: boolean;
  ping(): Promise<Greeting>;
  /** Opens a byte stream to the daemon's HTTP server. */
  dial(): Promise<Duplex>;
  /** Returns the error to report for a request that received no response, if the daemon has never responded. */
  explain(error: unknown): unknown;
  /** Reports whether a ping would have to wait behind a large transfer. */
  isCongested?(): boolean;
  /** Streams the JSON list of the backups in a directory of the server, or with `name`, one of them. */
  readBackups?(directory: string, name?: string): Promise<Readable>;
  close(): void;
}

/** No daemon can be reached at the address. No request was sent. */
export class NoDaemonError extends Error {}

/** No daemon can be reached any more, although one has responded to this command before. No request was sent. */
export class DaemonGoneError extends NoDaemonError {}

/** The connection failed while it was in use. A request may or may not have been applied. */
export class ConnectionLostError extends Error {}
