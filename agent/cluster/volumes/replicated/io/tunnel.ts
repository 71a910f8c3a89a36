// Each encrypted volume has its own WireGuard device in the host's namespace, where DRBD opens its sockets. DRBD binds
// to the device's address and the peer's address has no other route, so the link cannot fall back to clear text.

import { createHmac, createPrivateKey, createPublicKey } from 'node:crypto';
import { existsSync } from 'node:fs';
import type { Replication } from '../../../../../shared/gen/shoal/v1/replication.ts';
import { REPLICATION_LINK_PREFIX } from '../../../../network/model/names.ts';
import type { Link } from '../link.ts';
import { tool } from './tool.ts';

/** The PKCS #8 header of a raw X25519 private key. */
const X25519_HEADER = Buffer.from('302e020100300506032b656e04220420', 'hex');

function derive(secret: string, purpose: string): Buffer {
  return createHmac('sha256', secret).update(purpose).digest();
}

/** Returns DRBD's shared secret. drbdsetup accepts it only as an argument, so it must not reveal the tunnel's keys. */
export function drbdSecret({ secret, encrypted }: Replication): string {
  return derive(secret, `drbd ${encrypted}`).toString('hex').slice(0, 48);
}

/** Returns a node's WireGuard keys. Both nodes derive them from the volume's secret, so no key is distributed or stored. */
export function tunnelKeys(secret: string, nodeId: string) {
  const raw = derive(secret, `wireguard ${nodeId}`);
  const key = createPrivateKey({
    key: Buffer.concat([X25519_HEADER, raw]),
    format: 'der',
    type: 'pkcs8',
  });
  const publicKey = createPublicKey(key).export({ format: 'der', type: 'spki' }).subarray(-32);
  return { privateKey: raw.toString('base64'), publicKey: publicKey.toString('base64') };
}

export async function createTunnel(record: Replication, nodeId: string, link: Link): Promise<void> {
  const device = deviceName(record.minor);
  const { privateKey } = tunnelKeys(record.secret, nodeId);
  const config = [
    '[Interface]',
    `PrivateKey = ${privateKey}`,
    `ListenPort = ${record.port}`,
    '[Peer]',
    `PublicKey = ${tunnelKeys(record.secret, link.peerId).publicKey}`,
    `Endpoint = ${link.endpoint}`,
    `AllowedIPs = ${link.remoteAddress}/32`,
  ];
  const commands = [
    `link add ${device} type wireguard`,
    `address add ${link.localAddress} peer ${link.remoteAddress} dev ${device} scope link`,
    `link set ${device} up`,
  ];
  await removeTunnel(record.minor);
  await tool('ip', ['-batch', '-'], { input: `${commands.join('\n')}\n` });
  // Pipe through `cat`, because Node provides stdin as a socket, which cannot be opened as /dev/stdin.
  await tool('sh', ['-c', 'cat | wg setconf "$0" /dev/stdin', device], {
    input: `${config.join('\n')}\n`,
    secret: privateKey,
  });
}

export async function removeTunnel(minor: number): Promise<void> {
  const device = deviceName(minor);
  if (existsSync(`/sys/class/net/${device}`)) await tool('ip', ['link', 'delete', device]);
}

function deviceName(minor: number): string {
  return `${REPLICATION_LINK_PREFIX}${minor}`;
}
