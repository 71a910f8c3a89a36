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
  const managers = isManager ? [CONTROL_PORT, RAFT_PORT] : [];
  const ports: Port[] = [
    ...managers.map((port) => ({ port, protocol: 'tcp' as const })),
    { port: IMAGE_PORT, protocol: 'tcp', isTunneled: hasMesh },
    { port: vxlanPort, protocol: 'udp', isTunneled: hasMesh, isUnauthenticated: true },
  ];
  return hasMesh ? [...ports, { port: MESH_PORT, protocol: 'udp' }] : ports;
}
