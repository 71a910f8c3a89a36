/** The route on which a node watches a task's inbound connections for managers. The query is `container=ID`. */
export const LONG_CONNECTIONS_PATH = '/long-connections';

/** A connection is long if it stays open for this time. */
export const LONG_CONNECTION_MS = 20_000;

/** The number of long connections from the HTTP proxies, which can also be pooled ones, and from other clients. */
export type LongConnections = Readonly<{ Proxied: number; Direct: number }>;
