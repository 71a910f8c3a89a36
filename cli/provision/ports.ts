import { MESH_PORT } from '../../shared/model/network/mesh.ts';
import {
  CONTROL_PORT,
  DATA_PATH_PORT,
  IMAGE_PORT,
  RAFT_PORT,
} from '../../shared/process/manager-start.ts';
import type { Port } from './firewall.ts';

/** Returns the ports on which a node receives traffic from the other nodes. */
export function nodePorts(
  isManager: boolean,
  hasMesh: boolean,
  vxlanPort = DATA_PATH_PORT,
): Port[] {
  const tcp = isManager ? [CONTROL_PORT, RAFT_PORT, IMAGE_PORT] : [IMAGE_PORT];
  const udp = hasMesh ? [vxlanPort, MESH_PORT] : [vxlanPort];
  return [
    ...tcp.map((port) => ({ port, protocol: 'tcp' as const })),
    ...udp.map((port) => ({ port, protocol: 'udp' as const })),
  ];
}
