import { openConnection } from '../../../../shared/io/connect.ts';
import { splitHostPort } from '../../../../shared/model/network/host-port.ts';

const LIMITS = { dialMs: 2_000, handshakeMs: 0 };

/** Opens and closes a TCP connection. */
export async function dial(address: string): Promise<void> {
  const target = { ...splitHostPort(address, 0), secure: false };
  (await openConnection(target, undefined, {}, LIMITS)).destroy();
}
