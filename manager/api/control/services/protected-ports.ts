import { TOKEN_API_PORT } from '../../../../shared/access/api-token.ts';
import type { Node, PortConfig, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { MESH_PORT } from '../../../../shared/model/network/mesh.ts';
import { hasHostAddress } from '../../../../shared/model/network/port-address.ts';
import { portKey } from '../../../../shared/model/network/port-key.ts';
import {
  addedPorts,
  canOpenOn,
  conflictText,
  portConflicts,
  SSH_PORT,
} from '../../../../shared/model/service/port-conflicts.ts';
import {
  CONTROL_PORT,
  DATA_PATH_PORT,
  IMAGE_PORT,
  RAFT_PORT,
} from '../../../../shared/process/manager-start.ts';
import { invalid } from '../../../model/errors.ts';
import type { ReadView } from '../../../store/types.ts';

/**
 * Rejects a new published port that SSH or Shoal needs. Losing either would also remove the means to undo the change.
 * A node that is down counts too, because it would lose the port when it returns.
 */
export function checkProtectedPorts(view: ReadView, spec: ServiceSpec, stored?: ServiceSpec): void {
  const ports = addedPorts(spec, stored);
  if (ports.length === 0) return;
  const reserved = shoalPorts(view);
  const own = ports.find((port) => reserved.has(portKey(port)));
  if (own !== undefined) {
    throw invalid(
      `port ${own.publishedPort}/${own.protocol} is reserved for Shoal: publish another port`,
    );
  }
  const nodes = [...view.all('node')];
  const conflicts = portConflicts(spec, ports, nodes).filter(
    ({ listener }) => listener.role !== '',
  );
  if (conflicts.length > 0) {
    const user = conflicts[0]?.listener.role === 'ssh' ? 'SSH' : 'Shoal';
    throw invalid(`${conflictText(conflicts)}, and is reserved for ${user}: publish another port`);
  }
  const ssh = ports.find(isDefaultSshPort);
  const unknown = ssh && nodes.find((node) => canOpenOn(node, ssh, spec) && !hasKnownSsh(node));
  if (unknown !== undefined) {
    throw invalid(
      `port ${SSH_PORT}/tcp is reserved for SSH, because node ${unknown.description?.hostname || unknown.id} reports no other SSH port: publish another port, such as 2222`,
    );
  }
}

function isDefaultSshPort(port: PortConfig): boolean {
  return portKey(port) === `tcp/${SSH_PORT}` && !hasHostAddress(port);
}

/** The result is false while sshd is stopped, and for a node that has not reported its listeners. */
function hasKnownSsh({ description }: Node): boolean {
  return description?.listeners?.sockets.some(({ role }) => role === 'ssh') ?? false;
}

/** Returns the ports that the cluster uses, as `tcp/2377`. The defaults are included, because a new node uses them. */
function shoalPorts(view: ReadView): Set<string> {
  const tcp = [CONTROL_PORT, RAFT_PORT, IMAGE_PORT, TOKEN_API_PORT];
  const dataPath = view.cluster()?.dataPathPort || DATA_PATH_PORT;
  // Encrypted networks use the port after the data path port.
  const udp = [dataPath, dataPath + 1, MESH_PORT];
  for (const { description, managerStatus } of view.all('node')) {
    const addresses = [managerStatus?.address, managerStatus?.raftAddress];
    const ports = addresses.map((address) => Number(address?.split(':').at(-1)));
    tcp.push(...[...ports, description?.imagePort ?? 0].filter((port) => port > 0));
  }
  return new Set([...tcp.map((port) => `tcp/${port}`), ...udp.map((port) => `udp/${port}`)]);
}
