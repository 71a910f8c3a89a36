import type { Group } from '../command-line/command.ts';
import { clusterCa } from './cluster-ca.ts';
import { clusterUpdate } from './cluster-update.ts';
import { clusterMaintenance, clusterReboot, clusterUpgrade } from './maintenance.ts';
import { clusterInit, clusterPrepare, clusterReaddress } from './provision.ts';
import { clusterCreate, joinToken, unlockKey } from './swarm.ts';

export const cluster: Group = {
  name: 'cluster',
  about: 'Create, configure, upgrade and reboot a cluster',
  commands: [
    clusterInit,
    clusterPrepare,
    clusterReaddress,
    clusterCreate,
    clusterUpdate,
    clusterUpgrade,
    clusterReboot,
    clusterMaintenance,
    clusterCa,
    joinToken,
    unlockKey,
  ],
};
