import type { Cluster } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { drillSpec } from '../../../model/volumes/drill.ts';
import { updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';

/**
 * Returns the transaction that turns a restored cluster into a drill. It removes the addresses of the original nodes,
 * the settings that name other systems, and unfinished work in those systems. `rootKeyPem` replaces an external CA.
 */
export function drillActions(view: ReadView, ownNodeId: string, rootKeyPem: string): StoreAction[] {
  const actions: StoreAction[] = [];
  for (const node of view.all('node')) {
    const { id, status, description } = node;
    if (id === ownNodeId) continue;
    actions.push(
      updateAction('node', {
        ...node,
        status: status && { ...status, address: '' },
        description: description && { ...description, dataPathAddress: '', wireguardKey: '' },
      }),
    );
  }
  for (const record of view.all('certificate')) {
    if (record.order === undefined && record.staleTxt.length === 0) continue;
    actions.push(updateAction('certificate', { ...record, order: undefined, staleTxt: [] }));
  }
  const cluster = view.cluster();
  return cluster ? [...actions, updateAction('cluster', asDrill(cluster, rootKeyPem))] : actions;
}

function asDrill(cluster: Cluster, rootKeyPem: string): Cluster {
  const { spec, rootCa } = cluster;
  return {
    ...cluster,
    spec: spec && drillSpec(spec),
    hostPool: undefined,
    rootCa: rootCa && {
      ...rootCa,
      keyPem: rootCa.keyPem || rootKeyPem,
      // Only the external CA has the key of such a new root.
      rotation: rootCa.rotation?.keyPem ? rootCa.rotation : undefined,
    },
  };
}
