import { can } from '../../../../shared/access/can.ts';
import type { LocalTasksJson } from '../../../../shared/docker/api/local-tasks.ts';
import type { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { type Call, HttpError, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { localTaskJson } from '../json/local-task.ts';
import { rfc3339 } from '../json/meta.ts';
import { LOCKED } from '../swarm-messages.ts';

type Deps = Pick<EngineDeps, 'access' | 'clock' | 'host' | 'membership'>;

/** Route for `shoal status` and the dashboard without a leader. It also works on a worker. */
export function localTaskRoutes(deps: Deps): Route[] {
  return [['GET /local-tasks', (call) => list(deps, call)]];
}

async function list(deps: Deps, call: Call): Promise<Reply> {
  const { membership, clock, host } = deps;
  const { localState, error, nodeId, nodeAddress, isManager, description, warnings } =
    membership.localStatus();
  if (localState === 'locked') throw new HttpError(503, LOCKED);
  const observer = membership.observer();
  if (observer === undefined) throw new HttpError(503, error ?? 'this host is not in a cluster');
  const labelsOf = await serviceLabels(deps, call);
  const isReadable = ({ task }: Readonly<{ task: Task }>) =>
    can(call.caller, 'read', { kind: 'task', name: task.serviceName, labels: labelsOf(task) });
  const ingress = membership.networks().find(({ spec }) => spec?.ingress);
  const { disconnectedAtMs } = observer;
  return json({
    Now: rfc3339(clock.now()),
    Node: {
      ID: nodeId,
      Hostname: description.hostname,
      Role: isManager ? 'manager' : 'worker',
      Address: nodeAddress,
      EngineVersion: host.shoalVersion,
    },
    ...(disconnectedAtMs !== undefined && { DisconnectedAt: rfc3339(disconnectedAtMs) }),
    Peers: (ingress ? membership.networkPeers(ingress.id) : [])
      .filter((peer) => peer.nodeId !== nodeId)
      .map((peer) => ({ ID: peer.nodeId, Hostname: peer.hostname, Address: peer.dataPathAddress })),
    Warnings: call.caller.scope.length === 0 ? warnings : [],
    Tasks: observer.tasks().filter(isReadable).map(localTaskJson),
  } satisfies LocalTasksJson);
}

/**
 * Returns the labels to which a scope applies. A manager has each service's current labels. A worker has only those in
 * its assignments.
 */
async function serviceLabels({ access }: Deps, { caller, signal }: Call) {
  const reads = { stale: true, note: () => undefined };
  const control = caller.scope.length > 0 ? access.controlIfManager(caller, reads) : undefined;
  if (control === undefined) return (task: Task) => task.serviceLabels;
  const { objects } = await control.list('service', {}, signal);
  const labels = new Map(objects.map(({ id, spec }) => [id, spec?.labels]));
  return (task: Task) => labels.get(task.serviceId) ?? {};
}
