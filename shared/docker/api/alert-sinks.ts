import type { Severity } from '../../problems/kinds.ts';

/** An entry in the response of `GET /cluster/alert-sinks`. */
export type AlertSinkJson = Readonly<{
  /** The ID of the sink's config. */
  ID: string;
  Name: string;
  Type: string;
  Secrets: readonly string[];
  /** The error of the last attempt to send a message, or an empty string. */
  Error: string;
  /** Absent for a heartbeat sink, like `Previews` and `Deployments`. */
  MinSeverity?: Severity;
  Previews?: boolean;
  Deployments?: boolean;
}>;
