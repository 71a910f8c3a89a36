// Which single server would stop a stack. This is information and not a problem, so it is derived on request.

import type { Caller } from '../../shared/access/caller.ts';
import { can } from '../../shared/access/can.ts';
import { parseBackupName } from '../../shared/backups/names.ts';
import type { Node, Service, Task } from '../../shared/gen/shoal/v1/objects.ts';
import type { CriticalServer, StackServerLoss } from '../../shared/gen/shoal/v1/operations.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { routesOfSpec } from '../../shared/model/http/service-routes.ts';
import { isJob } from '../../shared/model/jobs/jobs.ts';
import { isRunning } from '../../shared/model/replica/task.ts';
import { isSystemPath } from '../../shared/model/volume/bind-paths.ts';
import { clusterMounts } from '../../shared/model/volume/cluster-mounts.ts';
import { unwrittenOn } from '../../shared/model/volume/unwritten.ts';
import { isTrusted } from '../../shared/replication/record.ts';
import { isDown, meets, takesNewTasks } from '../model/nodes/node-state.ts';
import { activeDns } from '../model/routes/dns.ts';
import { budgetKeyOf } from '../model/services/availability-group.ts';
import { replicaTasks } from '../model/services/replica-tasks.ts';
import { StoredTask } from '../model/services/replicas.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { isActive, nameOf } from '../model/volumes/locations/volume-set.ts';
import { isConverting } from '../model/volumes/replacements.ts';
import { writesOfTask } from '../safety/written-data.ts';
import { labelFilterKey } from '../store/indexes.ts';
import type { ReadView } from '../store/types.ts';
import { lastBackupOf } from './backup-advice.ts';

/** Why services would not continue elsewhere, in the order in which the advice addresses the causes. */
const CAUSES = ['quorum', 'copy', 'volume', 'path', 'members', 'placement'] as const;
type Cause = (typeof CAUSES)[number];
type Data = Readonly<{ name: string; backupAtMs: number }>;
type Tie = Readonly<{ nodeId: string; service: string; cause: Cause; data?: Data | undefined }>;

const ROBUST_MANAGERS = 3;

/** Returns the result for one stack, or for all that have a running task, without the services that the caller cannot read. */
export function serverLossOf(view: ReadView, caller: Caller, stack = ''): StackServerLoss[] {
  const key = labelFilterKey(stack === '' ? STACK_LABEL : `${STACK_LABEL}=${stack}`);
  const services = view
    .byKey('service', 'label', key)
    .filter(
      ({ spec }) => spec && !isJob(spec) && can(caller, 'read', { kind: 'service', ...spec }),
    );
  const nodes = [...view.all('node')];
  const cluster = { view, schedulable: nodes.filter(takesNewTasks), ...managersOf(nodes) };
  return [...Map.groupBy(services, ({ spec }) => spec?.labels[STACK_LABEL] ?? '')]
    .filter(([name]) => stack === '' || name === stack)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([name, members]) => ofStack(cluster, name, members) ?? []);
}

type Cluster = ReturnType<typeof managersOf> &
  Readonly<{ view: ReadView; schedulable: readonly Node[] }>;

/** `needed` has the managers without which the others are no majority. */
function managersOf(nodes: readonly Node[]) {
  const voters = nodes.filter(({ managerStatus }) => managerStatus !== undefined);
  const alive = voters.filter((node) => !isDown(node));
  const needed = alive.length - 1 > voters.length / 2 ? [] : alive.map(({ id }) => id);
  return { voters: voters.length, needed };
}

function ofStack(
  cluster: Cluster,
  stack: string,
  services: readonly Service[],
): StackServerLoss | undefined {
  const { view } = cluster;
  const groups = [...Map.groupBy(services, budgetKeyOf).values()].map((members) =>
    members.flatMap((service) =>
      replicaTasks(view, service.id)
        .filter((task) => isActive(task) && isRunning(new StoredTask(view, task)))
        .map((task) => ({ service, task })),
    ),
  );
  if (groups.every(({ length }) => length === 0)) return undefined;
  const ties = groups.flatMap((group) => tiesOf(cluster, group));
  const servers = [...Map.groupBy(ties, ({ nodeId }) => nodeId)]
    .map(([nodeId, own]) => serverOf(view, nodeId, own))
    .sort((a, b) => b.data.length - a.data.length || (a.hostname < b.hostname ? -1 : 1));
  return { stack, servers, advice: adviceOf(cluster, services, ties) };
}

type Replica = Readonly<{ service: Service; task: Task }>;

/** `replicas` are those of one service or of one availability group. */
function tiesOf(cluster: Cluster, replicas: readonly Replica[]): Tie[] {
  const { view, needed, schedulable } = cluster;
  const isGroup = new Set(replicas.map(({ service }) => service.id)).size > 1;
  const byNode = Map.groupBy(replicas, ({ task }) => task.nodeId);
  const copies = replicas.flatMap((replica) => singleCopies(view, replica));
  const onNodes = [...byNode].flatMap(([nodeId, own]) => {
    // The members of a group need a majority, unless there are only two.
    const needsMajority = isGroup && replicas.length > 2;
    if (own.length < (needsMajority ? replicas.length / 2 : replicas.length)) return [];
    return own.flatMap(({ service, task }): Tie[] => {
      const tie = (cause: Cause, data?: Data) => ({
        nodeId,
        service: nameOf(service),
        cause,
        data,
      });
      const constraints = service.spec?.task?.placement?.constraints ?? [];
      const canMove = schedulable.some((node) => node.id !== nodeId && meets(constraints, node));
      const isShared = byNode.size > 1;
      return [
        ...(needed.includes(nodeId) ? [tie('quorum')] : []),
        ...volumesOf(view, task).map((data) =>
          isGroup || own.length > 1
            ? tie('members', isShared ? undefined : data)
            : tie('volume', data),
        ),
        ...pathsOf(task).map((name) => tie('path', isShared ? undefined : { name, backupAtMs: 0 })),
        ...(canMove ? [] : [tie('placement')]),
      ];
    });
  });
  return [...copies, ...onNodes];
}

/** Returns the local volumes with data that a task uses. Those of several replicas have no record, and no known backup. */
function volumesOf(view: ReadView, task: Task): Data[] {
  const node = view.get('node', task.nodeId);
  const written = writesOfTask(task).flatMap(({ mount: { type, volume }, source }) => {
    const isLocal = ['', 'local'].includes(volume?.driver ?? '');
    const isPlain = isLocal && Object.keys(volume?.driverOptions ?? {}).length === 0;
    return type === 'volume' && isPlain ? source : [];
  });
  return [...new Set([...(task.localVolumes?.uses ?? []).map(({ name }) => name), ...written])]
    .filter((name) => unwrittenOn(node, name) === undefined)
    .map((name) => {
      const record = view
        .byKey('location', 'volume', name)
        .find(({ nodeId }) => nodeId === node?.id);
      return { name, backupAtMs: record ? (lastBackupOf(view, record)?.atMs ?? 0) : 0 };
    });
}

function pathsOf(task: Task): string[] {
  return writesOfTask(task).flatMap(({ mount, source }) =>
    mount.type === 'bind' && !isSystemPath(source) ? source : [],
  );
}

/** Returns a tie for each replicated volume that has one current copy. */
function singleCopies(view: ReadView, { service, task }: Replica): Tie[] {
  return clusterMounts(task.spec).flatMap(({ source: name }) => {
    const record = view.byName('volume', name)?.replication;
    const [nodeId, second] =
      record?.copies.filter((id) => isTrusted(record, id) && !isDown(view.get('node', id))) ?? [];
    if (nodeId === undefined || second !== undefined) return [];
    const times = (view.cluster()?.backupStatus?.lastOfVolumes ?? [])
      .flatMap((backup) => parseBackupName(backup) ?? [])
      .flatMap(({ volume, atMs }) => (volume === name ? atMs : []));
    const data = { name, backupAtMs: Math.max(0, ...times) };
    return [{ nodeId, service: nameOf(service), cause: 'copy' as const, data }];
  });
}

function serverOf(view: ReadView, nodeId: string, ties: readonly Tie[]): CriticalServer {
  const data = ties.flatMap((tie) => tie.data ?? []);
  const namesOf = (some: readonly Data[]) => [...new Set(some.map(({ name }) => name))].sort();
  const times = data.flatMap(({ backupAtMs }) => backupAtMs || []);
  return {
    nodeId,
    hostname: hostnameOf(view, nodeId),
    services: [...new Set(ties.map(({ service }) => service))].sort(),
    data: namesOf(data),
    withoutBackup: namesOf(data.filter(({ backupAtMs }) => backupAtMs === 0)),
    backupAtMs: times.length === 0 ? 0 : Math.min(...times),
  };
}

function adviceOf(cluster: Cluster, services: readonly Service[], ties: readonly Tie[]): string {
  const { view, voters } = cluster;
  const [first] = CAUSES.flatMap((cause) => ties.filter((tie) => tie.cause === cause));
  if (first === undefined) {
    const isRouted = services.some(({ spec }) => routesOfSpec(spec).length > 0);
    return isRouted && activeDns(view) === undefined
      ? 'unless a load balancer checks the servers, run "shoal dns enable" to keep visitors away from a lost one'
      : '';
  }
  if (voters < ROBUST_MANAGERS) {
    const lacksBackups = !view.cluster()?.spec?.backupSchedule?.target;
    if (lacksBackups && ties.some(({ cause }) => cause === 'volume'))
      return 'schedule backups with "shoal backup schedule"';
    return view.count('node') < ROBUST_MANAGERS
      ? 'grow the cluster to three managers with "shoal node add --manager"'
      : 'make three nodes managers with "shoal node promote"';
  }
  const { service, cause, data } = first;
  if (cause === 'volume' && isConverting(view)) return 'wait for the conversion of volumes';
  const isReplicating = services.some(({ spec }) => clusterMounts(spec?.task).length > 0);
  const advice: Record<Cause, string> = {
    quorum: 'start the managers that are down, or replace them with "shoal node replace"',
    copy: `see in "shoal volume ls" why volume ${data?.name} lacks its second copy`,
    volume: isReplicating
      ? `see in "shoal stack diff" why volume ${data?.name} is not replicated`
      : 'add "x-replicate: true" to the Compose file, and deploy it',
    path: `use a named volume instead of the host path that ${service} writes to`,
    members: `run the replicas of ${service} on separate nodes`,
    placement: `let another active node meet the constraints of ${service}`,
  };
  return advice[cause];
}
