// A network cannot change after its creation, so a deployment that requests other settings is refused.

import type { NetworkJson } from '../../docker/api/engine.ts';
import { ALLOW_FROM_LABEL, STACK_LABEL } from '../../labels/names.ts';
import { sameValue } from '../../model/equal.ts';
import {
  formatCidr,
  formatIp,
  parseCidr,
  parseIp,
  subnetsOverlap,
} from '../../model/network/cidr.ts';
import {
  ENCRYPTED_OPTION,
  isEncrypted,
  optionEffect,
  VXLAN_OPTION,
} from '../../model/network/network-options.ts';
import { printable } from '../../text/text.ts';
import type { NetworkBody } from '../compose/stack.ts';

type Existing = Omit<NetworkJson, 'Id' | 'Scope'> & Partial<Pick<NetworkJson, 'Scope'>>;
type Pool = NonNullable<NetworkBody['IPAM']>['Config'][number];

export type NetworkDifferences = Readonly<{ refusals: string[]; notes: string[] }>;

/** Compares the networks of a file with those that exist. Only labels without an effect are left with a note. */
export function networkDifferences(
  wanted: readonly NetworkBody[],
  existing: readonly Existing[],
): NetworkDifferences {
  const [refusals, notes]: [string[], string[]] = [[], []];
  for (const network of wanted) {
    const { Name, Labels } = network;
    const live = existing.find((one) => one.Name === Name);
    if (live === undefined) continue;
    const isOwn = live.Labels?.[STACK_LABEL] === Labels[STACK_LABEL];
    const changed = changedSettings(network, live, isOwn);
    const hasLabel = ([label, value]: readonly [string, string]) =>
      label === STACK_LABEL || label === ALLOW_FROM_LABEL || live.Labels?.[label] === value;
    if (changed.length > 0)
      refusals.push(
        `cannot change ${changed.join(', ')} of the existing network ${Name}: ${remedy(network, live, existing, isOwn)}`,
      );
    else if (!Object.entries(Labels).every(hasLabel))
      notes.push(`network ${Name} keeps its labels, because a network cannot be changed`);
  }
  return { refusals: refusals.map(printable), notes: notes.map(printable) };
}

/** A file that omits a setting requests its default, unless the network was created outside of the stack. */
function changedSettings(wanted: NetworkBody, live: Existing, isOwn: boolean): string[] {
  const [ours, theirs] = [settingsOf(wanted), settingsOf(live)];
  // The managers add a VXLAN ID to the options, and further subnets as the network grows.
  if (!ours.has(`driver_opts.${VXLAN_OPTION}`)) theirs.delete(`driver_opts.${VXLAN_OPTION}`);
  const pools: readonly Pool[] = live.IPAM?.Config ?? [];
  const hasPool = (pool: Pool) => pools.some((other) => isSamePool(pool, other));
  return [
    ...[...new Set([...ours.keys(), ...(isOwn ? theirs.keys() : [])])].filter(
      (key) => ours.get(key) !== theirs.get(key),
    ),
    ...((wanted.IPAM?.Config ?? []).every(hasPool) ? [] : ['ipam']),
  ];
}

/** Returns the settings that differ from the defaults, by their keys in a Compose file. */
function settingsOf(network: Existing): Map<string, string | true> {
  const { Driver, Internal, Attachable, EnableIPv6, Labels } = network;
  const options = Object.entries(network.Options ?? {}).filter(
    ([option, value]) => Driver !== 'overlay' || optionEffect(option, value) !== 'none',
  );
  const all: (readonly [string, string | boolean | undefined])[] = [
    ['driver', Driver !== 'overlay' && Driver],
    ['internal', Internal],
    ['attachable', Attachable],
    ['enable_ipv6', EnableIPv6],
    [`labels.${ALLOW_FROM_LABEL}`, callersIn(Labels?.[ALLOW_FROM_LABEL])],
    ...options.map(
      ([option, value]) =>
        [
          `driver_opts.${option}`,
          option === ENCRYPTED_OPTION ? isEncrypted({ [option]: value }) : value,
        ] as const,
    ),
  ];
  return new Map(
    all.flatMap(([key, value]) => (value === undefined || value === false ? [] : [[key, value]])),
  );
}

function callersIn(label: string | undefined): string | undefined {
  return label
    ?.split(',')
    .map((name) => name.trim())
    .filter(Boolean)
    .sort()
    .join();
}

/** The managers choose a subnet and a gateway that the file omits. */
function isSamePool(wanted: Pool, live: Pool): boolean {
  const isSame = (key: 'Subnet' | 'Gateway' | 'IPRange') =>
    canonical(wanted[key]) === canonical(live[key]);
  if (!wanted.Subnet) return true;
  return (
    isSame('Subnet') &&
    isSame('IPRange') &&
    (!wanted.Gateway || isSame('Gateway')) &&
    sameValue(wanted.AuxiliaryAddresses ?? {}, live.AuxiliaryAddresses ?? {})
  );
}

/** An IPv6 address has several spellings. */
function canonical(text = ''): string {
  const [cidr, address] = [parseCidr(text), parseIp(text)];
  return cidr ? formatCidr(cidr) : address ? formatIp(address) : text;
}

function remedy(
  { Name, IPAM }: NetworkBody,
  live: Existing,
  existing: readonly Existing[],
  isOwn: boolean,
): string {
  const base = Name.replace(/-\d+$/, '');
  let number = 2;
  while (existing.some((one) => one.Name === `${base}-${number}`)) number++;
  const keepsSubnet = (IPAM?.Config ?? []).some(({ Subnet }) =>
    live.IPAM?.Config?.some((pool) => subnetsOverlap(Subnet ?? '', pool.Subnet ?? '')),
  );
  const renaming = `To move the services to a new network, give it "name: ${base}-${number}"${keepsSubnet ? ' and another subnet' : ''} in the file`;
  // Services cannot join a network of one node.
  if (live.Scope === 'local') return `it is a network of one node. ${renaming}`;
  return isOwn
    ? `a network keeps the settings of its creation. ${renaming}. Or remove its services, run "shoal network rm ${Name}", and deploy again`
    : `the stack has not created it. ${renaming}. To use the network as it is, replace its settings with "external: true" and "name: ${Name}"`;
}
