import { closeSync, read, write } from 'node:fs';
import { promisify } from 'node:util';
import { ShoalError } from '../../../../shared/errors.ts';
import { parseCidr } from '../../../../shared/model/network/cidr.ts';
import { NETWORK_LINK_PREFIX } from '../../model/names.ts';
import { dumpRequest, markRequests, parseDump } from '../conntrack.ts';
import { isLegacyConnection, LEGACY_FLOW_BIT, LEGACY_TABLE } from '../legacy-flows.ts';
import { DATAGRAM_BYTES, errnoOf } from '../netlink.ts';
import { openSockets, systemError } from './namespace-sockets.ts';
import { run } from './run.ts';

const readAsync = promisify(read);
const writeAsync = promisify(write);

/**
 * Sets a conntrack mark on the host's open connections to these subnets, so that they keep working after the subnets'
 * routes are removed from the main routing table.
 */
export async function pinFlows(subnets: readonly string[]): Promise<void> {
  const cidrs = subnets.flatMap((subnet) => parseCidr(subnet) ?? []);
  // Errors on the `updates` socket are not read. They only report connections that have closed since they were listed.
  const [dump, updates] = openSockets('/proc/self/ns/net', ['netfilter', 'netfilter']);
  try {
    await writeAsync(dump, dumpRequest());
    const buffer = new Uint8Array(DATAGRAM_BYTES);
    // Each read makes the kernel queue the next datagram.
    for (let isDone = false; !isDone; ) {
      const { bytesRead } = await readAsync(dump, buffer, 0, buffer.length, null);
      const datagram = buffer.subarray(0, bytesRead);
      if (errnoOf(datagram) !== 0) throw systemError('list connections', errnoOf(datagram));
      const part = parseDump(datagram);
      const legacy = part.connections.filter((connection) => isLegacyConnection(connection, cidrs));
      if (legacy.length > 0) await writeAsync(updates, markRequests(legacy, LEGACY_FLOW_BIT));
      isDone = part.isDone;
    }
  } finally {
    closeSync(dump);
    closeSync(updates);
  }
}

/**
 * Exempts the host's more specific routes inside `subnet` from the routing table for marked connections. Those routes
 * took precedence over the subnet's route in the main table, and must continue to do so.
 */
export async function exemptNarrowerRoutes(subnet: string): Promise<void> {
  const family = subnet.includes(':') ? '6' : '4';
  const listed = await ip(family, ['-j', 'route', 'show', 'root', subnet]);
  const lines = (JSON.parse(listed || '[]') as { dst: string; dev?: string }[])
    .filter(({ dst, dev = '' }) => dst !== subnet && !dev.startsWith(NETWORK_LINK_PREFIX))
    .map(({ dst }) => `route replace throw ${dst} table ${LEGACY_TABLE} proto kernel\n`);
  if (lines.length > 0) await ip(family, ['-batch', '-'], lines.join(''));
}

async function ip(family: string, args: readonly string[], input?: string): Promise<string> {
  const { status, stdout, stderr } = await run('ip', [`-${family}`, ...args], input);
  if (status === 0) return stdout;
  throw new ShoalError('internal', `cannot migrate overlay network routes: ${stderr.trim()}`);
}
