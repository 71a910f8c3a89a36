import type { Caller } from '../../../shared/access/caller.ts';

/** Authenticated identity of a TCP client. */
export type Client = Readonly<{
  /** Common name of the client certificate. Empty if the certificate has none. */
  certificateName: string;
  address: string;
  /** When the certificate expires. TLS checks that only during the handshake. */
  expiresAtMs?: number;
}>;

/**
 * Identifies the caller of a request on a TCP connection. `authorization` is the request's Authorization header. Throws
 * ShoalError `unauthenticated`, or `unavailable` if the credentials cannot be verified at the moment.
 */
export type Identify = (
  client: Client,
  authorization: string | undefined,
) => Caller | Promise<Caller>;
