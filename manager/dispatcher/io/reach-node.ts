import { connect } from 'node:tls';
import type { Clock } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';
import type { InboundCheck } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { parseIp } from '../../../shared/model/network/cidr.ts';
import type { TlsIdentity } from '../../../shared/pki/identity.ts';
import { holderOf } from '../../../shared/pki/roles.ts';
import { contextOptions } from '../../../shared/rpc/io/credentials.ts';
import { stallAwareClock } from '../../../shared/stall-aware-clock.ts';

/** Allows for two lost SYN packets, which are retransmitted after 1 s and 3 s. */
const CONNECT_TIMEOUT_MS = 4_000;
/** Timeout for the TLS handshake. It is long because the node can be busy starting its first tasks. */
const HANDSHAKE_TIMEOUT_MS = 10_000;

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
      ...contextOptions(identity),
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
