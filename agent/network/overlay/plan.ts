import type { MeshPhase, Network } from '../../../shared/gen/shoal/v1/objects.ts';
import { maxHashRange } from '../kernel/slots.ts';
import type { LinkState } from '../kernel/state.ts';
import { hostTable, networkTable, type TableShape } from '../kernel/tables.ts';
import { type HostPort, hasIpv6, isEncryptedNetwork, networkMtu } from '../model/facts.ts';
import { addressIn, type Families, type Family } from '../model/family.ts';
import { GATEWAY_LINK, gatewayMac, VXLAN_LINK, vtepMac } from '../model/names.ts';
import type { NetworkSlice } from '../model/slice.ts';
import type { ViewDiff } from '../model/view-index.ts';
import type { DesiredState, Shapes } from './desired-state.ts';

/** Host-wide settings for computing the desired state of each network namespace. */
export type HostSettings = Readonly<{
  nodeId: string;
  /** Underlay address of this host, as the other hosts see it. */
  hostAddress: string;
  /**
   * Whether the host is behind NAT, so that none of its interfaces has `hostAddress`. The kernel then chooses the
   * source address of VXLAN packets.
   */
  isBehindNat?: boolean;
  dataPathPort: number;
  families: Families;
  blocksEgress?: boolean;
  /** Ingress ports that this host does not forward, such as `tcp . 22`. */
  keptPorts?: ReadonlySet<string> | undefined;
  /** Undefined in a cluster without the mesh. */
  meshPhase?: MeshPhase | undefined;
  /** Largest inner packet that every host of the cluster can carry. */
  mtu: number;
}>;

/** The desired state of a namespace, which is planned completely once and then follows the changes of its inputs. */
export interface Plan<Inputs> {
  readonly desired: DesiredState;
  /** Records which parts the next `update` must replace. Call it for every commit of the view. */
  note(diff: ViewDiff): void;
  /**
   * Replaces the outdated parts of `desired`, without committing them. Returns false and changes nothing if the
   * inputs have changed so much that a new plan is needed.
   */
  update(settings: HostSettings, inputs: Inputs): boolean;
}

export function networkShapes(
  { network, isIngress, isGuarded }: NetworkSlice,
  [ipv4, ipv6]: Families,
  proxied = false,
): Shapes {
  const kind = {
    internal: network.spec?.internal === true,
    ingress: isIngress,
    guarded: isGuarded,
    maxHashRange: maxHashRange(network),
  };
  const shape = networkTable({ ...kind, proxied, family: ipv4 });
  return hasIpv6(network) ? [shape, networkTable({ ...kind, family: ipv6 })] : [shape];
}

export function hostTableOf(
  settings: Pick<HostSettings, 'dataPathPort' | 'blocksEgress' | 'families'>,
  family = settings.families[0],
): TableShape {
  return hostTable({ ...settings, family });
}

/** Returns the VXLAN and gateway devices that every network's namespace has. */
export function networkDevices(settings: HostSettings, network: Network): Map<string, LinkState> {
  const mtu = networkMtu(network, settings.mtu);
  // An encrypted network sends from the WireGuard device, which always has the advertised address.
  const isUnbound = settings.isBehindNat && !isEncryptedNetwork(network);
  const vxlan = {
    vni: network.vni,
    port: settings.dataPathPort,
    local: isUnbound ? '' : settings.hostAddress,
  };
  return new Map<string, LinkState>([
    [VXLAN_LINK, { kind: 'vxlan', up: true, mtu, mac: vtepMac(settings.hostAddress), vxlan }],
    [GATEWAY_LINK, { kind: 'veth', up: true, mtu, mac: gatewayMac(network.id, 'network') }],
  ]);
}

/** Returns the host's end of a network's gateway link. */
export function networkHostLink(settings: HostSettings, network: Network): LinkState {
  const mtu = networkMtu(network, settings.mtu);
  return { kind: 'veth', up: true, mtu, mac: gatewayMac(network.id, 'host') };
}

export function portsOn(hostPorts: readonly HostPort[], networkId: string): HostPort[] {
  return hostPorts.filter((port) => port.networkId === networkId);
}

/** Returns elements of the map `ports`: `tcp . 8080` -> `10.0.1.5 . 80`. */
export function hostPortTargets(
  hostPorts: readonly HostPort[],
  family: Family,
): Map<string, string> {
  const ports = new Map<string, string>();
  for (const port of hostPorts) {
    const address = addressIn(family, port);
    if (address === '') continue;
    ports.set(`${port.protocol} . ${port.published}`, `${address} . ${port.target}`);
  }
  return ports;
}

export function via(gateway: string, device: string): string {
  return `via ${gateway} dev ${device} onlink`;
}

export function sameItems(a: readonly unknown[], b: readonly unknown[]): boolean {
  return a.length === b.length && a.every((item, index) => item === b[index]);
}
