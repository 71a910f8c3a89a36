/** A request in the response of `GET /routes/logs`, which Docker does not have. Unknown values are omitted. */
export type AccessEntryJson = Readonly<{
  /** When the request ended. The format has a fixed length, so times can be compared as strings. */
  Time: string;
  Node: string;
  Client?: string;
  Scheme?: string;
  Protocol?: string;
  Method?: string;
  Host?: string;
  Path?: string;
  /** The names of the parameters, without their values. */
  Query?: string;
  Status?: number;
  /** Why the request failed, or why the proxy rejected it. */
  Error?: string;
  ReceivedBytes?: number;
  SentBytes?: number;
  DurationMs?: number;
  ResponseMs?: number;
  Retries?: number;
  ServiceID?: string;
  Service?: string;
  Route?: string;
  TaskID?: string;
  UserAgent?: string;
  Referer?: string;
}>;

export const ACCESS_LOG_FILTERS = [
  'host',
  'service',
  'status',
  'method',
  'path',
  'client',
  'node',
] as const;
