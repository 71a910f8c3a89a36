// The protocol between `shoal` and `shoal relay`, which ssh starts on a server. The relay prints a marker line, because a
// shell profile can write to standard output first. Both sides then speak HTTP/2 on the relay's standard streams, and
// each CONNECT stream is one connection to the daemon's socket.
import {
  type DaemonIdentity,
  identityHeaders,
  identityIn,
  VERSION_HEADER,
  versionIn,
} from '../../shared/docker/api/identity.ts';
import { parseJson } from '../../shared/json/fields.ts';

/** Flow control windows. They exceed ssh's own window of 2 MiB, so that they never limit a slow link. */
export const STREAM_WINDOW_BYTES = 8 << 20;
export const SESSION_WINDOW_BYTES = 64 << 20;
/** Node rejects new streams while a session buffers more than this many megabytes. Its default is 10. */
export const SESSION_MEMORY_MEGABYTES = 1024;

const MARKER = /(?:\nshoal-identity ([^\n]*))?\nshoal-relay 1 ([^\n]*)\n/;

/** The fields of a daemon's ping response. The relay forwards them, which saves the client a round trip. */
export type Greeting = Readonly<{
  /** The `Swarm` header, such as `active/manager`. */
  swarmState: string;
  /** Undefined if the daemon does not report one, as Docker does not. */
  identity: DaemonIdentity | undefined;
  /** The daemon's version of Shoal. Releases up to 0.7.0 omit it. */
  version?: string;
}>;

export function markerLine({ swarmState, identity, version }: Greeting): string {
  const headers = identity && { ...identityHeaders(identity), [VERSION_HEADER]: version };
  const before = headers && `\nshoal-identity ${JSON.stringify(headers)}`;
  return `${before ?? ''}\nshoal-relay 1 ${swarmState}\n`;
}

/** Finds a complete marker line in the output so far, and returns the offset of the first byte after it. */
export function findMarker(
  output: string,
): Readonly<{ greeting: Greeting; end: number }> | undefined {
  const found = MARKER.exec(output);
  if (found === null) return undefined;
  const [line, headers = '', swarmState = ''] = found;
  const fields = Object(parseJson(headers));
  const greeting = { swarmState, identity: identityIn(fields), ...versionIn(fields) };
  return { greeting, end: found.index + line.length };
}
