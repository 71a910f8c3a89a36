import {
  Cluster,
  Network,
  type NodeAvailability,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../../../shared/ids.ts';
import { newJoinSecret } from '../../../../shared/pki/join-token.ts';
import type { ClusterBootstrap, ManagerStart } from '../../../../shared/process/manager-start.ts';
import type { Random } from '../../../../shared/random.ts';
import { createAction } from '../../../store/tables.ts';
import { ownManagerNode } from '../nodes/own-node.ts';
import { unlockKeyOf } from './cluster.ts';

const NO_KEY = new Uint8Array(0);

export type BootstrapOptions = Readonly<{
  start: Pick<ManagerStart, 'nodeId' | 'clusterId' | 'advertiseAddress' | 'raftAdvertiseAddress'>;
  bootstrap: ClusterBootstrap;
  /** Raft id of the first manager. */
  raftId: string;
  random: Random;
}>;

/**
 * Returns the first transaction of a new cluster, which creates:
 * - the cluster object, with new join secrets
 * - the first manager node, whose agent reports the full description when it connects
 * - the ingress network, without a subnet, because the allocator picks one that avoids the hosts' addresses
 *
 * The `swarm init` request must already be validated, because this process cannot report errors to the client.
 */
export function bootstrapObjects(options: BootstrapOptions): StoreAction[] {
  const { start, bootstrap, raftId, random } = options;
  const { spec, defaultAddressPools, subnetSize, dataPathPort } = bootstrap;
  const cluster = Cluster.fromPartial({
    id: start.clusterId,
    spec,
    rootCa: {
      certificatePem: bootstrap.rootCertificatePem,
      keyPem: bootstrap.rootKeyPem,
      workerSecret: newJoinSecret(random),
      managerSecret: newJoinSecret(random),
    },
    defaultAddressPools: [...defaultAddressPools],
    subnetSize,
    dataPathPort,
    unlockKey: unlockKeyOf(spec, NO_KEY, false, random),
  });
  const availability = bootstrap.availability as NodeAvailability;
  const node = ownManagerNode(start, raftId, bootstrap.hostname, availability);
  const ingress = Network.fromPartial({
    id: newId(random),
    spec: { name: 'ingress', driver: 'overlay', ingress: true },
  });
  return [
    createAction('cluster', cluster),
    createAction('node', node),
    createAction('network', ingress),
  ];
}
