// The protocol between `shoal` and `shoal relay`, which ssh starts on a server. The relay prints a marker line, because a
// shell profile can write to standard output first. Both sides then speak HTTP/2 on the relay's standard streams, and
// each CONNECT stream is one connection to the daemon's socket.

/** Flow control windows. They exceed ssh's own window of 2 MiB, so that they never limit a slow link. */
export const STREAM_WINDOW_BYTES = 8 << 20;
export const SESSION_WINDOW_BYTES = 64 << 20;
/** Node rejects new streams while a session buffers more than this many megabytes. Its default is 10. */
export const SESSION_MEMORY_MEGABYTES = 1024;

const MARKER = /\nshoal-relay 1 ([^\n]*)\n/;

/** Returns the marker line. `swarmState` is the `Swarm` header of the daemon's ping response. */
export function markerLine(swarmState: string): string {
  return `\nshoal-relay 1 ${swarmState}\n`;
}

/** Finds a complete marker line in the output so far, and returns the offset of the first byte after it. */
export function findMarker(
  output: string,
): Readonly<{ swarmState: string; end: number }> | undefined {
  const found = MARKER.exec(output);
  if (found === null) return undefined;
  return { swarmState: found[1] ?? '', end: found.index + found[0].length };
}
