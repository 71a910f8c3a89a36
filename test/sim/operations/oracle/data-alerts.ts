// Compares each problem about data with the disks, at the commit that raises it. It reads no record of volumes.
import type { Alert } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Observer } from '../world/environment.ts';
import type { Host } from '../world/host.ts';
import { storageNames } from '../world/tasks.ts';
import type { World } from '../world/world.ts';

const PLACE = /(?:volume|host path) ([^\s,]+),? (?:which )?is on (n\d+)/;
const OUTDATED = /mounts outdated data/;
/** Matches the commands that a remedy offers as the way back to data. */
const RETURN = /"shoal volume use (\S+) (n\d+)" to return/g;
/** The managers need this long to learn that a node has returned. */
const RETURN_MS = 5_000;

/** `isStateless` reports whether a service has nothing that it must wait for. */
export function dataAlertRule(world: World, isStateless: (service: string) => boolean): Observer {
  return {
    committed({ changes }) {
      for (const { table, action, object, previous } of changes) {
        if (table !== 'alert' || action === 'remove') continue;
        const { kind, subjectName, message, details } = object;
        if (kind !== 'data-left-behind' && kind !== 'data-unavailable') continue;
        if (message === previous?.message && details?.remedy === previous.details?.remedy) continue;
        world.journal.count(kind);
        const flaw = isStateless(subjectName) ? 'the service has no data' : flawOf(world, object);
        if (flaw !== undefined)
          world.fail('alerts', `${kind} of ${subjectName} is false, because ${flaw}: ${message}`);
      }
    },
  };
}

function flawOf(world: World, alert: Alert): string | undefined {
  const { kind, message, details } = alert;
  const isOutdated = OUTDATED.test(message);
  for (const [, name = '', nodeId = ''] of details?.remedy.matchAll(RETURN) ?? [])
    if (!isOutdated && !world.host(nodeId).disk.volumes.get(name)?.lastWrite)
      return `its remedy offers the empty copy on ${nodeId}`;
  if (isOutdated) return undefined;
  const [, name, nodeId] = PLACE.exec(message) ?? [];
  if (name === undefined || nodeId === undefined) return 'it names no copy';
  const check = kind === 'data-left-behind' ? leftFlaw : unavailableFlaw;
  return check(world, alert, name, world.host(nodeId));
}

function leftFlaw(world: World, { subjectId }: Alert, name: string, holder: Host) {
  const { store, hosts, lineage } = world;
  const { lastWrite = 0, movedTo = '' } = holder.disk.volumes.get(name) ?? {};
  if (lastWrite === 0) return `${holder.id} has no data`;
  if (movedTo !== '') return 'the data has moved';
  const assigned = [...store.tasksOfService(subjectId)].map(({ nodeId }) => nodeId);
  const isLacking = hosts
    .filter(({ id, disk }) => assigned.includes(id) || disk.volumes.has(name))
    .some(({ disk }) => !lineage.includes(disk.volumes.get(name), lastWrite));
  return isLacking ? undefined : 'every copy has that data';
}

function unavailableFlaw(world: World, _alert: Alert, name: string, holder: Host) {
  const { store, nowMs } = world;
  const { id, isConnected, changedAtMs, disk } = holder;
  if (isConnected && nowMs - changedAtMs > RETURN_MS && store.get('node', id)) return `${id} is up`;
  // The managers cannot know whether a task that a lost node has received has started.
  const wasAssigned = () =>
    world.journal
      .commits()
      .flatMap(({ changes }) => changes)
      .some(
        ({ table, object }) =>
          table === 'task' && object.nodeId === id && storageNames(object).includes(name),
      );
  const isStaged = [...disk.staged.keys()].some((key) => key.startsWith(`${name}/`));
  const copy = disk.volumes.get(name);
  if (isStaged || copy?.movedTo === '') return undefined;
  if (copy !== undefined) return 'the data has moved';
  return wasAssigned() ? undefined : `${id} has never had a copy`;
}
