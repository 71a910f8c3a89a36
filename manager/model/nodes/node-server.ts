import type { TaskContainer } from '../../../shared/gen/shoal/v1/control.ts';
import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { joinHostPort } from '../../../shared/model/network/host-port.ts';
import { peerAddress } from '../../../shared/model/network/mesh.ts';
import { displayName } from '../find.ts';
import { takesTraffic } from './items.ts';

/** Returns the address of the server that a node runs for managers. The address is empty if the node is unreachable. */
export function serverOf(node: Node): Omit<TaskContainer, 'containerId'> {
  const host = peerAddress(node);
  const port = node.description?.imagePort ?? 0;
  const isReachable = takesTraffic(node) && host !== '' && port !== 0;
  return {
    nodeId: node.id,
    nodeName: displayName('node', node) || node.id,
    address: isReachable ? joinHostPort(host, port) : '',
  };
}
