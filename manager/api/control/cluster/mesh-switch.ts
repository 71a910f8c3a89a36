import type { ClusterSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { NETWORK_CAPABILITIES } from '../../../../shared/model/network/capabilities.ts';
import {
  activeMeshAddress,
  checkMeshPort,
  MESH_PORT,
} from '../../../../shared/model/network/mesh.ts';
import { portKey } from '../../../../shared/model/network/port-key.ts';
import { precondition } from '../../../model/errors.ts';
import { displayName } from '../../../model/find.ts';
import { takesTraffic } from '../../../model/nodes/items.ts';
import type { ReadView } from '../../../store/types.ts';

/** Throws ShoalError `failed-precondition` if turning the mesh on or off would disconnect a live node. */
export function checkMeshSwitch(view: ReadView, spec: ClusterSpec, before: ClusterSpec): void {
  if (spec.mesh === before.mesh) return;
  if (spec.mesh) {
    checkMeshPort(view.cluster()?.dataPathPort ?? 0);
    checkPortIsUnpublished(view);
  }
  for (const node of view.all('node')) {
    const { description, mesh } = node;
    if (description === undefined || !takesTraffic(node)) continue;
    const name = displayName('node', node) || node.id;
    if (spec.mesh && !description.networkFeatures.includes('encrypted')) {
      const { remedy } = NETWORK_CAPABILITIES.encrypted;
      throw precondition(`cannot enable the mesh: node ${name} has no WireGuard; ${remedy}`);
    }
    // A switch that has not moved any traffic yet can always be cancelled.
    const problem = activeMeshAddress({ mesh }) && description.mesh?.underlayProblem;
    if (!spec.mesh && problem) {
      throw precondition(
        `cannot disable the mesh: node ${name} ${problem}; open its ports or remove it first`,
      );
    }
  }
}

function checkPortIsUnpublished(view: ReadView): void {
  for (const { spec } of view.all('service')) {
    if (!spec?.endpoint?.ports.some((port) => portKey(port) === `udp/${MESH_PORT}`)) continue;
    throw precondition(
      `cannot enable the mesh: it needs UDP port ${MESH_PORT}, which service ${spec.name} publishes; publish another port`,
    );
  }
}
