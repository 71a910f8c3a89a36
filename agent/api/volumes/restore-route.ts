import { ClaimState } from '../../../shared/gen/shoal/v1/storage.ts';
import type { ControlAccess } from '../engine/control-access.ts';
import { type Call, HttpError, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import { type TaskHosts, toRelayedCall } from '../relay/relayed-routes.ts';
import { type NodeVolumeDeps, restoreMounted, VOLUME_RESTORE_PATH } from './node-routes.ts';

type Deps = NodeVolumeDeps &
  Readonly<{ access: Pick<ControlAccess, 'control'>; hosts: TaskHosts; nodeId: () => string }>;

export function volumeRestoreRoutes(deps: Deps): Route[] {
  return [['POST /cluster/volumes/{name}/archive', (call) => restore(deps, call)]];
}

async function restore(deps: Deps, call: Call): Promise<Reply> {
  const control = deps.access.control(call.caller);
  const name = call.params.name ?? '';
  const { id, spec } = await control.get('volume', name, call.signal);
  if (spec?.access?.block)
    throw new HttpError(409, `cannot restore volume ${name}: it is a block device`);
  const { objects } = await control.list('claim', { ids: [`${id}/`] }, call.signal);
  const claim = objects.find(({ state }) => state === ClaimState.PUBLISHED);
  if (claim === undefined) {
    throw new HttpError(
      409,
      `cannot restore volume ${name}: it is not mounted. Mount it in a temporary service that does not write to it`,
    );
  }
  const node = await control.findVolumeHost(
    { node: claim.nodeId, volume: name, action: 'copy-to' },
    call.signal,
  );
  if (node.nodeId === deps.nodeId()) return restoreMounted(deps, id, call);
  const query = new URLSearchParams({ id });
  return deps.hosts.send(
    node,
    toRelayedCall({ ...call, query }, '', VOLUME_RESTORE_PATH, call.body),
  );
}
