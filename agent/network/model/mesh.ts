import type { Host } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import {
  MeshPhase,
  type MeshReport,
  type OverlayReach,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { meshAddress } from '../../../shared/model/network/mesh.ts';

/** `mtu` is that of the mesh device. */
export type MeshSettings = Readonly<{ nodeId: string; mtu: number; dataPathPort: number }>;

export type MeshStatus = Readonly<{
  report: MeshReport;
  /** Set while the mesh connects this node to no other. The value is a message for the administrator. */
  problem: string | undefined;
  reach: OverlayReach | undefined;
}>;

/** The path to another node. If it has a relay, the other values describe the tunnel to that relay. */
export type MeshPeerStatus = Readonly<{
  hostname: string;
  endpoint: string;
  state: 'unknown' | 'up' | 'down' | 'node-down';
  /** Set only for a node that is down. These are the addresses under which overlay networks can still list it. */
  downAddresses?: readonly string[];
  relay: string | undefined;
  handshakeAgeMs: number | undefined;
  /** The largest packet that arrives without fragmentation. Undefined if the peer has answered no probe of the MTU. */
  mtu: number | undefined;
}>;

export type MeshHooks = Readonly<{
  /** Requests another call of `Mesh.apply`. */
  requestApply: () => void;
  /** Called when `Mesh.status` has changed. */
  onChange: () => void;
}>;

/** This node's end of the encrypted mesh. */
export interface Mesh {
  /** Undefined until the first `apply`. */
  readonly status: MeshStatus | undefined;
  /** Configures the tunnels. It never throws, and reports a failure in `status`. */
  apply(settings: MeshSettings, hosts: ReadonlyMap<string, Host>, verify: boolean): Promise<void>;
  /** Records that the overlay networks also match the hosts of the last `apply`. */
  applied(): void;
  /** Records whether the node has a session with a manager. */
  setConnected(isConnected: boolean): void;
  /** Returns why a new node cannot use the mesh yet, which is `unknown` until its first probes have results. */
  joinProblem(unknown: string): string | undefined;
  peers(): Promise<MeshPeerStatus[]>;
  remove(): Promise<void>;
  /** Stops probing. The tunnels keep working. */
  close(): Promise<void>;
}

/** Loads the mesh on first use. */
export type MeshLoader = Readonly<{
  /** Reports whether the kernel has a mesh device, which a previous process can have left. */
  hasDevice(): boolean;
  open(hooks: MeshHooks): Promise<Mesh>;
}>;

/**
 * Returns the address to which a node in `ownPhase` sends the packets for a host. Returns undefined if one of the two
 * has just joined a mesh and has no mesh address yet, because the packets would leave in clear text.
 */
export function packetDestination(ownPhase: MeshPhase | undefined, host: Host): string | undefined {
  const phase = ownPhase ?? MeshPhase.OFF;
  if (phase >= MeshPhase.SENDING) return host.mesh && meshAddress(host.mesh);
  const isNew = phase === MeshPhase.OFF && host.mesh?.phase === MeshPhase.ENFORCED;
  return isNew ? undefined : host.dataPathAddress;
}
