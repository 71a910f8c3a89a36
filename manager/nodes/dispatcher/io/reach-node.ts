import { createSocket } from 'node:dgram';
import { isIPv6 } from 'node:net';
import { connect } from 'node:tls';
import { type Clock, sleep } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { InboundCheck } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { parseIp } from '../../../../shared/model/network/cidr.ts';
import { PROBE_BYTES } from '../../../../shared/model/network/overlay-probe.ts';
import type { TlsIdentity } from '../../../../shared/pki/identity.ts';
import { holderOf } from '../../../../shared/pki/roles.ts';
import { clientContext } from '../../../../shared/rpc/io/credentials.ts';
import { stallAwareClock } from '../../../../shared/stall-aware-clock.ts';

/** Allows for two lost SYN packets, which are retransmitted after 1 s and 3 s. */
const CONNECT_TIMEOUT_MS = 4_000;
/** Timeout for the TLS handshake. It is long because the node can be busy starting its first tasks. */
const HANDSHAKE_TIMEOUT_MS = 10_000;
/** Several probes are sent, because a link can lose some. */
const PROBES = 5;
const PROBE_INTERVAL_MS = 100;

/** Reports whether the node itself accepts a TLS connection at the address. No data is sent. */
export function reachesNode(
  nodeId: string,
  { address, port }: InboundCheck,
  identity: TlsIdentity,
  clock: Clock,
): Promise<boolean> {
  if (parseIp(address) === undefined || port < 1 || port > 65_535) {
    throw new ShoalError('invalid-argument', 'expected an IP address and a port');
  }
  return new Promise((resolve) => {
    const socket = connect({
      secureContext: clientContext(identity),
      host: address,
      port,
      checkServerIdentity: (_name, { subject }) =>
        holderOf(subject)?.nodeId === nodeId
          ? undefined
          : new Error('the address belongs to a different node'),
    });
    const finish = (isReachable: boolean) => {
      timer.cancel();
      socket.destroy();
      resolve(isReachable);
    };
    const failAfter = (ms: number) => stallAwareClock(clock).after(ms, () => finish(false));
    let timer = failAfter(CONNECT_TIMEOUT_MS);
    socket.once('connect', () => {
      timer.cancel();
      timer = failAfter(HANDSHAKE_TIMEOUT_MS);
    });
    socket.once('secureConnect', () => finish(true));
    socket.on('error', () => finish(false));
  });
}

/** Sends probes to a node's data path port. Only the node can detect whether they arrive. */
export async function probeOverlay(address: string, port: number, clock: Clock): Promise<void> {
  if (parseIp(address) === undefined) {
    throw new ShoalError('invalid-argument', 'expected an IP address');
  }
  await using socket = createSocket(isIPv6(address) ? 'udp6' : 'udp4');
  for (let sent = 0; sent < PROBES; sent++) {
    // A probe that cannot be sent, for example without a route, is a probe that does not arrive.
    await new Promise((resolve) => {
      socket.once('error', resolve).send(new Uint8Array(PROBE_BYTES), port, address, resolve);
    });
    await sleep(clock, PROBE_INTERVAL_MS);
  }
}
