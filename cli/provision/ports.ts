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
  controlPort = CONTROL_PORT,
): Port[] {
  const ofManager: Port[] = [
    { port: controlPort, protocol: 'tcp' },
    { port: RAFT_PORT, protocol: 'tcp', isBetweenManagers: true },
  ];
  const ports: Port[] = [
    ...(isManager ? ofManager : []),
    { port: IMAGE_PORT, protocol: 'tcp', isTunneled: hasMesh },
    { port: vxlanPort, protocol: 'udp', isTunneled: hasMesh },
  ];
  return hasMesh ? [...ports, dataPort(true)] : ports;
}

/** Returns the port that carries the traffic of containers between the nodes. */
export function dataPort(hasMesh: boolean, vxlanPort = DATA_PATH_PORT): Port {
  return { port: hasMesh ? MESH_PORT : vxlanPort, protocol: 'udp' };
}
