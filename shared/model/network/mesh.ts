import { ShoalError } from '../../errors.ts';
import { MeshPhase, type Node } from '../../gen/shoal/v1/objects.ts';
import { addressInRange, DEFAULT_RANGES } from './address-ranges.ts';

/** The UDP port of the WireGuard mesh on every node. It is not WireGuard's usual port, which another VPN may use. */
export const MESH_PORT = 4788;
/** The highest node number. Each node has two addresses in the address range `mesh`. */
export const MAX_MESH_NUMBER = 8_190;
/** The MTU that the mesh takes from the underlay. This is WireGuard's usual allowance, which also covers PPPoE. */
export const MESH_OVERHEAD_BYTES = 80;

/** Throws ShoalError `failed-precondition` if VXLAN or the encrypted networks of a cluster use the mesh's port. */
export function checkMeshPort(dataPathPort: number): void {
  if (dataPathPort !== MESH_PORT && dataPathPort + 1 !== MESH_PORT) return;
  const why = `it needs UDP port ${MESH_PORT}, which overlay networks use if the data path port is ${dataPathPort}`;
  throw new ShoalError('failed-precondition', `cannot enable the mesh: ${why}`);
}

/** The position of a node in the mesh. `subnet` is undefined if the cluster has the default range. */
export type MeshPosition = Readonly<{ number: number; subnet?: string | undefined }>;

/** Returns the address at which other nodes reach a node, directly or through a relay. */
export function meshAddress({ number, subnet = DEFAULT_RANGES.mesh }: MeshPosition): string {
  return addressInRange(subnet, number);
}

/** Returns a node's second address, which is never relayed. Probes use it to test the direct path. */
export function probeAddress({ number, subnet = DEFAULT_RANGES.mesh }: MeshPosition): string {
  return addressInRange(subnet, 0x2000 + number);
}

/** Returns a node's mesh address if the cluster's traffic uses the mesh. */
export function activeMeshAddress(node: Pick<Node, 'mesh'> | undefined): string | undefined {
  const mesh = node?.mesh;
  return mesh !== undefined && mesh.phase >= MeshPhase.SENDING ? meshAddress(mesh) : undefined;
}

/** Returns the address at which other nodes connect to a node's image port, or an empty string if it is unknown. */
export function peerAddress(node: Pick<Node, 'mesh' | 'status'> | undefined): string {
  return activeMeshAddress(node) ?? node?.status?.address ?? '';
}
