// Finds the requests that wait for an unreachable task and that HAProxy replays if their connection breaks. The runtime API
// cannot replay a request, and its commands that close a connection also end the request.

import type { Run, WorkerState } from './runtime-api.ts';
import { backendOf } from './tables.ts';

/** A connection from the proxy to a task. */
export type TaskConnection = Readonly<{ sourcePort: number; address: string; port: number }>;

/** A request or tunnel. HTTP/2 streams can share the descriptor of the task's connection. */
type Stream = Readonly<{ id: string; server: string; fd: string; isReplayable: boolean }>;

/**
 * The bits of two response analysers. `replayRules` ends the inspection at once only for the first attempt of a safe
 * request, so only such a request waits for its headers without it.
 */
const ANALYSERS = { inspect: 0x20_0000, waitForHeaders: 0x40_0000 };

const STREAM = /^(0x\w+): .* be=(b\d+) srv=(\w+) .* rp\[\S*?an=(\w+)h.* scb=\[\S*?fd=(\d+)/gm;
/** The methods 0 to 2 are OPTIONS, GET and HEAD. */
const UNANSWERED_SAFE_REQUEST = /^ {2}txn=.* meth=[012] status=-1 /m;
const ADDRESSES = /^ {2}backend=.* addr=[\d.]+:(\d+)\n {2}server=.* addr=([\d.]+):(\d+)$/m;

/**
 * Returns the connections to the given addresses that carry only requests which another task can take. The servers of those
 * addresses must have been disabled, so that no other request can reuse a connection.
 */
export async function replayableConnections(
  run: Run,
  { tables, disabled }: Pick<WorkerState, 'tables' | 'disabled'>,
  addresses: ReadonlySet<string>,
): Promise<TaskConnection[]> {
  if (addresses.size === 0 || disabled.size === 0) return [];
  const serving = new Set(tables.of('servers').keys().map(backendOf));
  const [listing = ''] = await run(['show sess']);
  const streams = parseStreams(listing).filter(
    ({ server }) => disabled.has(server) && serving.has(backendOf(server)),
  );
  const commands = [...Map.groupBy(streams, ({ fd }) => fd).values()]
    .filter((sharing) => sharing.every(({ isReplayable }) => isReplayable))
    .map(([first]) => `show sess ${first?.id}`);
  return (await run(commands)).flatMap((details) => {
    const [, sourcePort, address = '', port] = ADDRESSES.exec(details) ?? [];
    if (!addresses.has(address) || !UNANSWERED_SAFE_REQUEST.test(details)) return [];
    return { sourcePort: Number(sourcePort), address, port: Number(port) };
  });
}

/** Parses the output of `show sess`, and omits the streams without a connection to a task. */
function parseStreams(listing: string): Stream[] {
  const { inspect, waitForHeaders } = ANALYSERS;
  return Array.from(listing.matchAll(STREAM), ([, id = '', backend, name, bits = '', fd = '']) => ({
    id,
    server: `${backend}/${name}`,
    fd,
    isReplayable: (Number.parseInt(bits, 16) & (inspect | waitForHeaders)) === waitForHeaders,
  }));
}
