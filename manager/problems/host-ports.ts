import type { PortConfig, Service } from '../../shared/gen/shoal/v1/objects.ts';
import { MESH_PORT } from '../../shared/model/network/mesh.ts';
import { hasHostAddress } from '../../shared/model/network/port-address.ts';
import { portKey } from '../../shared/model/network/port-key.ts';
import {
  CLUSTER_PORTS,
  conflictText,
  isGuarded,
  type PortConflict,
  portConflicts,
} from '../../shared/model/service/port-conflicts.ts';
import { DATA_PATH_PORT } from '../../shared/process/manager-start.ts';
import type { ReadView } from '../store/types.ts';
import type { Finding } from './finding.ts';

/**
 * Detects an ingress port on which a host's own program listens. A host-mode port cannot take over a socket, because its
 * task fails instead. The last report of a node that is down still counts.
 */
export function portConflict(view: ReadView, { spec, endpoint }: Service): Finding {
  const ports = (endpoint?.ports ?? []).filter(({ publishMode }) => publishMode !== 'host');
  if (spec === undefined || ports.length === 0) return {};
  const own = ports.find((port) => isClusterPort(view, port));
  if (own !== undefined) {
    const cause = `port ${own.publishedPort}/${own.protocol || 'tcp'} is reserved for Shoal: the service can receive the cluster's own traffic`;
    return { cause, remedy: 'publish another port' };
  }
  const listening = new Set(ports.flatMap((port) => view.byKey('node', 'listener', portKey(port))));
  const nodes = [...listening].sort((a, b) => (a.id < b.id ? -1 : 1));
  const conflicts = portConflicts(spec, ports, nodes);
  if (conflicts.length === 0) return {};
  const taken = conflicts.filter((conflict) => !isKeptByHost(conflict));
  const cause =
    taken.length > 0
      ? `${conflictText(taken)}: the service receives its connections`
      : `${conflictText(conflicts)}: the service cannot be reached there`;
  const isProtected = conflicts.some(({ listener }) => listener.role !== '');
  return { cause, ...(isProtected && { remedy: 'publish another port' }) };
}

/** Reports whether the cluster uses a port that no node reports as a listener. Only a stored service can publish one. */
function isClusterPort(view: ReadView, port: PortConfig): boolean {
  if (!CLUSTER_PORTS.includes(portKey(port)) || hasHostAddress(port)) return false;
  if (port.protocol !== 'udp') return true;
  const cluster = view.cluster();
  if (port.publishedPort === MESH_PORT) return cluster?.spec?.mesh === true;
  return (cluster?.dataPathPort || DATA_PATH_PORT) === DATA_PATH_PORT;
}

/** A node keeps the whole port if it guards any of the port's listeners. */
function isKeptByHost({ port, node, listener }: PortConflict): boolean {
  const { areGuarded = false, sockets = [] } = node.description?.listeners ?? {};
  const isSamePort = ({ protocol, port: number }: typeof listener) =>
    protocol === listener.protocol && number === listener.port;
  return areGuarded && !hasHostAddress(port) && sockets.filter(isSamePort).some(isGuarded);
}
