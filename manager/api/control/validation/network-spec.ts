import type { IpamConfig, NetworkSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { ALLOW_FROM_LABEL } from '../../../../shared/labels/names.ts';
import { checkLabels } from '../../../../shared/model/labels.ts';
import {
  type Cidr,
  cidrContains,
  cidrsOverlap,
  formatCidr,
  parseCidr,
  parseIp,
} from '../../../../shared/model/network/cidr.ts';
import {
  isEncrypted,
  isMisspelledEncrypted,
  MTU_OPTION,
  optionEffect,
  requestedVxlanId,
  VXLAN_OPTION,
} from '../../../../shared/model/network/network-options.ts';
import { isNodeLocal } from '../../../../shared/model/network/node-local.ts';
import { invalid, unimplemented } from '../../../model/errors.ts';
import { checkAllowFrom } from '../../../model/services/allow-from.ts';
import { checkNetworkName } from './names.ts';

/** The minimum MTUs that every host must support (RFC 791, RFC 8200). `MAX_MTU` is the limit of a network interface. */
const MIN_MTU = { ipv4: 576, ipv6: 1280 };
const MAX_MTU = 65_535;
/**
 * Allowed prefix lengths. A subnet must fit the network's own addresses and a few tasks, and be no larger than a
 * private range.
 */
const LENGTHS = { 4: { widest: 8, narrowest: 29 }, 6: { widest: 8, narrowest: 125 } };

export function completeNetworkSpec(spec: NetworkSpec): NetworkSpec {
  return { ...spec, driver: spec.driver || 'overlay' };
}

/** Performs all checks that do not depend on other networks. Expects the result of `completeNetworkSpec`. */
export function checkNetworkSpec(spec: NetworkSpec): void {
  checkNetworkName(spec.name);
  checkLabels('labels', spec.labels);
  checkAllowFrom(spec.labels);
  if (isNodeLocal(spec)) checkNodeLocal(spec);
  else if (spec.driver !== 'overlay') {
    throw unimplemented(
      `network driver ${JSON.stringify(spec.driver)} is not supported for cluster networks: use overlay, bridge, macvlan or ipvlan`,
    );
  } else if (spec.configFrom) {
    throw invalid('an overlay network cannot have --config-from: use bridge, macvlan or ipvlan');
  }
  // The options of node-local drivers are validated on each node.
  for (const [option, value] of Object.entries(isNodeLocal(spec) ? {} : spec.driverOptions)) {
    checkOption(option, value, spec.ipv6 ? MIN_MTU.ipv6 : MIN_MTU.ipv4);
  }
  if (spec.ingress && spec.attachable) throw invalid('ingress network cannot be attachable');
  if (spec.ingress && isEncrypted(spec.driverOptions)) {
    throw unimplemented(
      'an encrypted ingress network is not supported yet: remove --opt encrypted',
    );
  }
  if (spec.ingress && spec.internal) throw invalid('ingress network cannot be internal');
  const subnets: Cidr[] = [];
  for (const config of spec.ipam) {
    const subnet = checkIpam(config);
    if (subnet === undefined) continue;
    if (subnet.family === 6 && !spec.ipv6) {
      throw invalid(
        `IPAM: subnet ${config.subnet} is an IPv6 subnet: create the network with --ipv6`,
      );
    }
    const twice = subnets.find((other) => cidrsOverlap(other, subnet));
    if (twice !== undefined) {
      throw invalid(`IPAM: subnets ${formatCidr(twice)} and ${formatCidr(subnet)} overlap`);
    }
    subnets.push(subnet);
  }
}

/** Returns the subnets that a spec requests explicitly, omitting those that it leaves to the allocator. */
export function subnetsOf(ipam: readonly IpamConfig[]): Cidr[] {
  return ipam.flatMap(({ subnet }) => parseCidr(subnet) ?? []);
}

function checkNodeLocal({ driver, ingress, driverOptions, labels }: NetworkSpec): void {
  const refusal = (what: string) =>
    invalid(`a ${driver} network cannot ${what}: use --driver overlay`);
  if (ingress) throw refusal('be the ingress network');
  if (isEncrypted(driverOptions)) throw refusal('be encrypted');
  if (labels[ALLOW_FROM_LABEL] !== undefined) throw refusal(`enforce ${ALLOW_FROM_LABEL}`);
}

function checkOption(option: string, value: string, minMtu: number): void {
  if (option === MTU_OPTION) {
    const mtu = /^\d{1,5}$/.test(value) ? Number(value) : 0;
    if (mtu < minMtu || mtu > MAX_MTU) {
      throw invalid(
        `option ${MTU_OPTION}: ${JSON.stringify(value)} must be a number from ${minMtu} to ${MAX_MTU}`,
      );
    }
    return;
  }
  if (option === VXLAN_OPTION && Number.isNaN(requestedVxlanId({ [option]: value }))) {
    throw invalid(
      `option ${VXLAN_OPTION}: ${JSON.stringify(value)} must be one number from 1 to 16777215: all subnets of a network share one VXLAN ID`,
    );
  }
  // The Docker client shows no warning here, so a typo would silently leave the traffic unencrypted.
  if (isMisspelledEncrypted(option)) {
    throw invalid(`unknown network option ${JSON.stringify(option)}: did you mean "encrypted"?`);
  }
  if (optionEffect(option, value) !== 'missing') return;
  throw unimplemented(`network option ${JSON.stringify(option)} is not supported yet: remove it`);
}

function checkIpam(config: IpamConfig): Cidr | undefined {
  if (config.subnet === '') {
    if (config.range !== '' || config.gateway !== '') {
      throw invalid('IPAM: an IP range or a gateway requires a subnet');
    }
    return undefined;
  }
  const subnet = parseCidr(config.subnet);
  if (subnet === undefined) {
    throw invalid(
      `IPAM: invalid subnet ${JSON.stringify(config.subnet)}: expected CIDR notation, like 10.10.0.0/24`,
    );
  }
  if (subnet.address !== subnet.base) {
    throw invalid(
      `IPAM: invalid subnet ${config.subnet}: it should be ${formatCidr(subnet)}, without host bits`,
    );
  }
  const { widest, narrowest } = LENGTHS[subnet.family];
  if (subnet.prefix < widest || subnet.prefix > narrowest) {
    throw invalid(
      `IPAM: invalid subnet ${config.subnet}: the prefix length must be from /${widest} to /${narrowest}`,
    );
  }
  if (config.range !== '') {
    const range = parseCidr(config.range);
    if (range === undefined || range.prefix < subnet.prefix || !cidrsOverlap(subnet, range)) {
      throw invalid(
        `IPAM: range ${JSON.stringify(config.range)} is not within subnet ${config.subnet}`,
      );
    }
  }
  if (config.gateway !== '') checkInside('gateway', config.gateway, subnet);
  for (const [name, address] of Object.entries(config.auxAddresses)) {
    checkInside(`auxiliary address ${name}`, address, subnet);
  }
  return subnet;
}

function checkInside(what: string, text: string, subnet: Cidr): void {
  const ip = parseIp(text);
  if (ip === undefined)
    throw invalid(`IPAM: ${what} ${JSON.stringify(text)} is not a valid IP address`);
  if (!cidrContains(subnet, ip)) {
    throw invalid(`IPAM: ${what} ${text} is not in subnet ${formatCidr(subnet)}`);
  }
}
