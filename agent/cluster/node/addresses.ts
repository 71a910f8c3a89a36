import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { joinHostPort, splitHostPort } from '../../../shared/model/network/host-port.ts';
import { CONTROL_PORT } from '../../../shared/process/manager-start.ts';
import { currentAdvertiseAddress, type InterfaceAddress, resolveAdvertised } from './address.ts';
import type { NodeRecord } from './record.ts';

/** This host's interfaces and the daemon's `--advertise-addr` flag, which is empty if it is not set. */
export type HostAddresses = Readonly<{ flag: string; interfaces: readonly InterfaceAddress[] }>;

export type NodeAddresses = Pick<
  NodeRecord,
  'listenAddress' | 'advertiseAddress' | 'advertise' | 'dataPathAddress'
>;

export function addressesOf(record: NodeRecord): NodeAddresses {
  const { listenAddress, advertiseAddress, advertise, dataPathAddress } = record;
  return { listenAddress, advertiseAddress, dataPathAddress, ...(advertise && { advertise }) };
}

/**
 * Returns the listen, advertise and data path addresses for an init or join. Throws `invalid-argument` with Docker's
 * message.
 */
export function requestedAddresses(
  request: Readonly<{ listenAddress: string; advertiseAddress: string; dataPathAddress: string }>,
  { flag, interfaces }: HostAddresses,
): NodeAddresses {
  const listen = splitHostPort(request.listenAddress || '0.0.0.0', CONTROL_PORT);
  const requested = splitHostPort(request.advertiseAddress, listen.port);
  const isWildcard = listen.host === '0.0.0.0' || listen.host === '::';
  // A node that listens on one address is reachable only there, so advertise that address by default.
  const host = resolveAdvertised(requested.host || (isWildcard ? flag : listen.host), interfaces);
  const listenHost = isWildcard ? listen.host : resolveAdvertised(listen.host, interfaces);
  return {
    listenAddress: joinHostPort(listenHost, listen.port),
    advertiseAddress: joinHostPort(host, requested.port),
    advertise: { asked: requested.host, flag },
    dataPathAddress:
      request.dataPathAddress === ''
        ? host
        : resolveAdvertised(request.dataPathAddress, interfaces),
  };
}

/**
 * Returns the node's membership record with the host's current address, or the same object if the address has not
 * changed.
 */
export function withCurrentAddress(
  record: NodeRecord,
  { flag, interfaces }: HostAddresses,
  log: Log,
): NodeRecord {
  const before = splitHostPort(record.advertiseAddress, CONTROL_PORT);
  let host: string;
  try {
    host = currentAdvertiseAddress(before.host, record.advertise, flag, interfaces);
  } catch (error) {
    log.warn('cannot determine the advertise address, keeping the previous one', {
      error: messageOf(error),
    });
    return record;
  }
  if (host === before.host) return record;
  log.warn('advertise address changed', { before: before.host, now: host });
  return {
    ...record,
    advertiseAddress: joinHostPort(host, before.port),
    advertise: { asked: record.advertise?.asked ?? '', flag },
    dataPathAddress: record.dataPathAddress === before.host ? host : record.dataPathAddress,
  };
}
