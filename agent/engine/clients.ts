import type { Caller } from '../../shared/access/caller.ts';

/** Identity that a connection by TCP has proved. */
export type Client = Readonly<{
  /** Common name of its certificate; empty when that has none. */
  certificateName: string;
  address: string;
  /** When the certificate expires. TLS checks that only during the handshake. */
  expiresAtMs?: number;
}>;

/**
 * Finds who makes a request by such a connection; `authorization` is its header. Throws ShoalError `unauthenticated`, and
 * `unavailable` while nobody can tell.
 */
export type Identify = (
  client: Client,
  authorization: string | undefined,
) => Caller | Promise<Caller>;
