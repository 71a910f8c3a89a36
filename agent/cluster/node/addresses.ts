import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { parseIp } from '../../../shared/model/network/cidr.ts';
import { joinHostPort, splitHostPort } from '../../../shared/model/network/host-port.ts';
import { isPublic } from '../../../shared/model/network/public-address.ts';
import { CONTROL_PORT } from '../../../shared/process/manager-start.ts';
import {
  currentAdvertiseAddress,
  deviceOf,
  type InterfaceAddress,
  resolveAdvertised,
} from './address.ts';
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
    advertise: { asked: requested.host, flag, ...deviceField(host, interfaces) },
    dataPathAddress:
      request.dataPathAddress === ''
        ? host
        : resolveAdvertised(request.dataPathAddress, interfaces),
  };
}

/**
 * Returns the node's membership record with the host's current address, or the same object if nothing has changed.
 * `observed` has the addresses from which the managers saw this host before and after its boot.
 */
export function withCurrentAddress(
  record: NodeRecord,
  { flag, interfaces }: HostAddresses,
  log: Log,
  observed: Readonly<{ before?: string | undefined; now?: string | undefined }> = {},
): NodeRecord {
  const before = splitHostPort(record.advertiseAddress, CONTROL_PORT).host;
  let host: string;
  try {
    host = currentAdvertiseAddress(before, record.advertise, flag, interfaces);
  } catch (error) {
    log.warn('cannot determine the advertise address, keeping the previous one', {
      error: messageOf(error),
    });
    return record;
  }
  // Behind one-to-one NAT, no interface shows that the provider has assigned another public address.
  const isTranslated =
    observed.before === host && !interfaces.some(({ address }) => address === host);
  if (isTranslated && observed.now !== undefined && isPublic(observed.now)) host = observed.now;
  if (host !== before) log.warn('advertise address changed', { before, now: host });
  const { asked = '', device } = record.advertise ?? {};
  const found = deviceOf(host, interfaces);
  if (host === before && (found === undefined || found === device)) return record;
  const advertise = {
    // A record of an early release does not say how its address was chosen.
    asked: record.advertise === undefined ? before : asked,
    flag,
    ...deviceField(host, interfaces),
  };
  return { ...movedTo(record, host, interfaces), advertise };
}

/** Returns the record with the addresses that an operator has given. `managers` has IP addresses by node id. */
export function readdressed(
  record: NodeRecord,
  address: string,
  managers: Readonly<Record<string, string>>,
  { flag, interfaces }: HostAddresses,
): NodeRecord {
  const invalid = [address || '0.0.0.0', ...Object.values(managers)].find((one) => !parseIp(one));
  if (invalid !== undefined)
    throw new ShoalError('invalid-argument', `${JSON.stringify(invalid)} is not an IP address`);
  const known = {
    ...record,
    managers: record.managers.map((one) => ({
      ...one,
      address: withHost(one.address, managers[one.nodeId]),
    })),
  };
  if (address === '') return known;
  const advertise = { asked: address, flag, ...deviceField(address, interfaces) };
  return { ...movedTo(known, address, interfaces), advertise };
}

function movedTo(
  record: NodeRecord,
  host: string,
  interfaces: readonly InterfaceAddress[],
): NodeRecord {
  const hostOf = (address: string) => splitHostPort(address, CONTROL_PORT).host;
  const { advertiseAddress, listenAddress, dataPathAddress } = record;
  const before = hostOf(advertiseAddress);
  const isBound =
    hostOf(listenAddress) === before && interfaces.some(({ address }) => address === host);
  return {
    ...record,
    advertiseAddress: withHost(advertiseAddress, host),
    listenAddress: isBound ? withHost(listenAddress, host) : listenAddress,
    dataPathAddress: dataPathAddress === before ? host : dataPathAddress,
  };
}

function withHost(address: string, host: string | undefined): string {
  return host === undefined
    ? address
    : joinHostPort(host, splitHostPort(address, CONTROL_PORT).port);
}

function deviceField(host: string, interfaces: readonly InterfaceAddress[]) {
  const device = deviceOf(host, interfaces);
  return device !== undefined && { device };
}
