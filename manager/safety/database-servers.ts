// Asks the gate for writing whether a change of specs can start a second server on the files of a database.
import { repositoryOf } from '../../shared/docker/reference.ts';
import type { ContainerSpec, ServiceSpec, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { startsDatabase } from '../../shared/model/service/server-command.ts';
import { maxTasksOf } from '../../shared/model/service/several-tasks.ts';
import { isOnNode, isWanted } from '../../shared/model/service/task-state.ts';
import { storageOf } from '../../shared/model/volume/classify.ts';
import { isClusterMount } from '../../shared/model/volume/cluster-mounts.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { placementOf } from '../model/services/placement-labels.ts';
import type { ReadView } from '../store/types.ts';
import { type DatabaseFiles, databaseFilesOf } from './database-files.ts';
import { activeSpecs, canShareNode } from './foreign-writers.ts';
import { outsideStorageOf } from './outside-storage.ts';
import { sharingOfWrite } from './slot-writers.ts';
import { permissionFor } from './write-gate.ts';
import type { Transition } from './writers.ts';
import { intersects, sourcesOf, writesOf, writesOfTask } from './written-data.ts';

/** The files of a service's database. `root` and `directory` are the same for all names of the storage. */
type Server = DatabaseFiles &
  Readonly<{ spec: ServiceSpec; root: string; directory: string; isPerNode: boolean }>;

/** Reports whether a spec can run a server on the files of a database. */
export function hasDatabaseFiles(spec: ServiceSpec | undefined): boolean {
  return serversOf(spec).length > 0;
}

/** Returns why the replicas of a changed service must not run, if more of them than before would open the same files. */
export function replicaRefusal(view: ReadView, { before, after }: Transition): Reason | undefined {
  const earlier = serversOf(before);
  const refused = serversOf(after).find((server) => {
    const count = countOf(view, server);
    return (
      count > 1 &&
      !permissionFor('database', {
        isMarkedShared: sharingOfWrite(view, server.write).isMarkedShared,
        isAlreadyShared: earlier.some(
          (old) => hasSameFiles(old, server) && countOf(view, old) >= count,
        ),
      })
    );
  });
  return refused && reasonOf(refused);
}

/**
 * Returns why services must not run beside another service's server, by their names. `transitions` has the services
 * that change together, whose release lets a former server exit before the next one starts.
 */
export function rivalRefusals(
  view: ReadView,
  transitions: readonly Transition[],
): Map<string, Reason> {
  const refusals = new Map<string, Reason>();
  const own = transitions.flatMap(({ after }) => serversOf(after));
  if (own.length === 0) return refusals;
  const names = new Set(transitions.map(({ name }) => name));
  const outside = activeSpecs(view)
    .filter(({ name }) => !names.has(name))
    .flatMap(serversOf);
  const earlier = [...transitions.flatMap(({ before }) => serversOf(before)), ...outside];
  const earlierOf = (server: Server) =>
    earlier.filter((old) => old.spec.name === server.spec.name && hasSameFiles(old, server));
  for (const server of own) {
    const rival = [...own, ...outside].find(
      (other) =>
        areRivals(view, server, other) &&
        !permissionFor('database', {
          isMarkedShared: [server, other].some(
            ({ write }) => sharingOfWrite(view, write).isMarkedShared,
          ),
          isAlreadyShared: earlierOf(server).some((old) =>
            earlierOf(other).some((oldOther) => areRivals(view, old, oldOther)),
          ),
        }),
    );
    if (rival !== undefined) refusals.set(server.spec.name, reasonOf(server, rival));
  }
  return refusals;
}

/**
 * Returns why a server must not be scheduled while a task of another service still stops on its files. That happens when a
 * client other than a release removes a service and creates its successor, as `docker stack deploy --prune` does.
 */
export function formerServerHoldOf(view: ReadView, task: Task): Reason | undefined {
  const own = filesOfTask(task).filter(({ write }) => !sharingOfWrite(view, write).isMarkedShared);
  if (own.length === 0) return undefined;
  for (const { specs, tasks } of view.taskGroups()) {
    if (!specs.keys().some((spec) => spec?.container?.mounts.length)) continue;
    for (const other of tasks.values()) {
      if (other.serviceId === task.serviceId || !isOnNode(other)) continue;
      const isStopping = !isWanted(other.desiredState) || !view.get('service', other.serviceId);
      if (!isStopping || isDown(view.get('node', other.nodeId))) continue;
      const shared = filesOfTask(other).find(({ write, subpath }) =>
        own.some((one) => one.write.data === write.data && one.subpath === subpath),
      );
      if (shared) return { code: 'held-for-writer', task: other.id, data: shared.write.data };
    }
  }
  return undefined;
}

function filesOfTask(task: Task): DatabaseFiles[] {
  const container = task.spec?.container;
  if (container === undefined || container.mounts.length === 0) return [];
  const files = databaseFilesOf(container, writesOfTask(task));
  return files.filter(({ database }) => startsDatabase(container, database));
}

function serversOf(spec: ServiceSpec | undefined): Server[] {
  if (spec === undefined) return [];
  const files = databaseFilesOf(spec.task?.container, writesOf(spec));
  return (files.length === 0 || maxTasksOf(spec) === 0 ? [] : files).map((one) => {
    const outside = outsideStorageOf(one.write);
    const root = outside?.name ?? one.write.data;
    const directory = one.subpath === '' ? root : `${root}/${one.subpath}`;
    // Shoal cannot see whether the volume of a plugin is the same on all nodes.
    const isPerNode = !['cluster', 'remote'].includes(storageOf(one.write.mount).kind);
    return { ...one, spec, root, directory, isPerNode };
  });
}

/** Returns the maximum number of a service's tasks that can open the same files at once. */
function countOf(view: ReadView, { spec, write, subpath, isPerNode }: Server): number {
  const { mount } = write;
  const tasks = maxTasksOf(spec);
  if (/\{\{\s*\.Task\./.test(subpath) || sourcesOf(spec, mount, [1, 2]).length > 1) return 1;
  if (isClusterMount(mount)) return sharingOfWrite(view, write).isSingleWriterVolume ? 1 : tasks;
  const dependsOnNode = /\{\{\s*\.Node\./.test(`${mount.source}${subpath}`);
  return isPerNode || dependsOnNode ? Math.min(tasks, maxTasksPerNode(spec)) : tasks;
}

function maxTasksPerNode({ name, labels, mode, task, endpoint }: ServiceSpec): number {
  const isAlone =
    mode?.$case.startsWith('global') ||
    endpoint?.ports.some((port) => port.publishMode === 'host' && port.publishedPort !== 0) ||
    placementOf(labels)?.apart.some(
      ({ service }) => name === service || name === `${labels[STACK_LABEL]}_${service}`,
    );
  return isAlone ? 1 : task?.placement?.maxReplicasPerNode || Number.POSITIVE_INFINITY;
}

/** The data directory is not always known exactly, so it can also be a parent of the other one in the same mount. */
function hasSameFiles(one: Server, other: Server): boolean {
  if (one.directory === other.directory) return true;
  const isAlike = one.root === other.root && one.database === other.database;
  return isAlike && intersects(one.directory, other.directory);
}

function areRivals(view: ReadView, one: Server, other: Server): boolean {
  if (one.spec.name === other.spec.name || !hasSameFiles(one, other)) return false;
  if (!runsServer(one, other) || !runsServer(other, one)) return false;
  if (sharingOfWrite(view, one.write).isSingleWriterVolume) return false;
  return !one.isPerNode || canShareNode(view, one.spec, other.spec);
}

/**
 * A backup tool can mount the files at their usual path. Unless its image or its command names the server, a container
 * therefore counts only beside one with the same image.
 */
function runsServer({ spec, database }: Server, peer: Server): boolean {
  const [own, other] = [spec.task?.container, peer.spec.task?.container];
  if (own === undefined || other === undefined) return false;
  if (startsDatabase(own)) return true;
  if (repositoryOf(own.image) !== repositoryOf(other.image)) return false;
  return startsDatabase(own, database) || sameValue(lineOf(own), lineOf(other));
}

const lineOf = ({ command, args }: ContainerSpec): string[] => [...command, ...args];

function reasonOf({ spec, write }: Server, rival?: Server): Reason {
  const stack = spec.labels[STACK_LABEL];
  // A service of another stack is not named, because the caller may not be allowed to see it.
  const isKnown = stack !== undefined && rival?.spec.labels[STACK_LABEL] === stack;
  return {
    code: 'second-database-server',
    service: spec.name,
    data: write.data,
    target: write.mount.target,
    ...(rival && { other: isKnown ? rival.spec.name : 'another service' }),
  };
}
