import { readFile, writeFile } from 'node:fs/promises';
import { messageOf } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';

const SYSCTL = '/proc/sys/net/ipv4/tcp_mtu_probing';

/**
 * Makes TCP try smaller segments after it has lost several large ones (RFC 4821). The connections to the managers do not
 * use the mesh, and would otherwise hang on a path that silently drops large packets. Other connections do not change.
 */
export async function enableTcpMtuProbing(log: Log): Promise<void> {
  try {
    if ((await readFile(SYSCTL, 'utf8')).trim() === '0') await writeFile(SYSCTL, '1');
  } catch (error) {
    log.warn('cannot enable net.ipv4.tcp_mtu_probing', { error: messageOf(error) });
  }
}
