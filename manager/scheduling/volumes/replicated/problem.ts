import { formatBinarySize } from '../../../../shared/docker/size.ts';
import type { Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import type {
  Replication,
  ReplicationCopyState,
} from '../../../../shared/gen/shoal/v1/replication.ts';
import { copyStateOf, isLinkBlocked } from '../../../../shared/model/volume/copy-state.ts';
import { holdersOf } from '../../../../shared/replication/record.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import { hostnameOf } from '../../../model/volumes/claims.ts';
import type { ReadView } from '../../../store/types.ts';

/** Explains why a replicated volume is waiting or degraded. Returns an empty string if it is healthy. */
export function problemOf(
  view: ReadView,
  { spec, replication: record, pendingDelete }: Volume,
): string {
  if (record === undefined) return '';
  const name = spec?.name ?? '';
  const state = pendingDelete
    ? deletionProblem(view, record, name)
    : stateProblem(view, record, name);
  const errors = Object.entries(record.errors).map(
    ([id, error]) => `${hostnameOf(view, id)}: ${error}`,
  );
  return [state, ...errors.sort()].filter((part) => part !== '').join('; ');
}

function deletionProblem(view: ReadView, record: Replication, name: string): string {
  const lost = holdersOf(record).find((id) => isDown(view.get('node', id)));
  if (lost === undefined) return '';
  return `waiting for ${hostnameOf(view, lost)} to delete its copy: start or remove the node, or run "shoal volume rm --force ${name}" to leave the data there`;
}

function stateProblem(view: ReadView, record: Replication, name: string): string {
  const host = (id: string) => hostnameOf(view, id);
  const lost = record.copies.filter((id) => isDown(view.get('node', id)));
  const [firstLost] = lost;
  const blocked = blockedLink(view, record);
  if (!record.formatted) {
    if (record.unverified)
      return 'the cluster was restored during creation: waiting for both copies to connect';
    if (firstLost !== undefined) return `creation is waiting for ${host(firstLost)}, which is down`;
    return blocked ? `creation is waiting, because ${blocked}` : '';
  }
  if (record.beforePromotion !== undefined)
    return `waiting for ${host(record.forced)} to check its copy before the promotion`;
  if (record.unverified) {
    const waiting = `no copy is known to have every acknowledged write: waiting for the copies on ${record.copies.map(host).join(' and ')} to connect and synchronize`;
    const resync = record.copies.map((id) => resyncOf(view, record, id)).find(Boolean);
    if (resync) return `${waiting}; ${resync}`;
    return [
      blocked ? `${waiting}; ${blocked}` : waiting,
      ...promotionAdvice(view, record, name),
    ].join('. ');
  }
  if (record.current.every((id) => lost.includes(id))) {
    const waiting = `waiting for ${record.current.map(host).join(' or ')}, because no other node has every acknowledged write`;
    return [waiting, ...promotionAdvice(view, record, name)].join('. ');
  }
  if (lost.includes(record.primary)) {
    return `the primary ${host(record.primary)} is down: the volume fails over once the replication link is down too`;
  }
  return degradation(view, record, firstLost);
}

/** Describes each copy whose node is up. A promotion is suggested only for a copy that is known to be consistent. */
function promotionAdvice(view: ReadView, record: Replication, name: string): string[] {
  return [...record.copies, ...record.retired].flatMap((id) => {
    if (isDown(view.get('node', id))) return [];
    const host = hostnameOf(view, id);
    const { disk = '', link } = stateOf(view, record, id) ?? {};
    if (disk === 'Inconsistent')
      return `The copy on ${host} cannot be used, because its resync has not finished`;
    if (disk === 'Diskless') return `The disk of the copy on ${host} has failed`;
    // A resync can have begun since the copy was reported as connected.
    if (!['Outdated', 'Consistent', 'UpToDate'].includes(disk) || link === 'connected')
      return `The state of the ${record.copies.includes(id) ? '' : 'former '}copy on ${host} is unknown`;
    return `To continue with the copy on ${host} and lose the writes that it lacks, see "shoal volume promote ${name} ${host}"`;
  });
}

function degradation(view: ReadView, record: Replication, lost: string | undefined): string {
  const host = (id: string) => hostnameOf(view, id);
  const [failed] = record.failed;
  const behind = record.copies.find((id) => !record.current.includes(id));
  if (record.copies.length < 2) return 'degraded: no other node can hold a second copy';
  if (lost !== undefined) return `degraded: ${host(lost)} is down`;
  const resync = behind && resyncOf(view, record, behind);
  if (resync) return `degraded: ${resync}`;
  if (failed !== undefined) return `degraded: the disk of the copy on ${host(failed)} has failed`;
  const blocked = blockedLink(view, record);
  if (blocked) return `degraded: ${blocked}`;
  if (behind !== undefined)
    return `degraded: the copy on ${host(behind)} ${delayOf(stateOf(view, record, behind))}`;
  const isIdle = record.primary === '' && record.capacityBytes < record.sizeBytes;
  return isIdle ? 'the file system grows when a task next uses the volume' : '';
}

function delayOf(state: ReplicationCopyState | undefined): string {
  if (state === undefined) return 'is not synchronized yet, and its state is unknown';
  if (state.disk === 'Unconfigured') return 'is being prepared';
  return state.link === 'connected' ? 'is not synchronized yet' : 'is connecting';
}

function resyncOf(view: ReadView, record: Replication, id: string): string | undefined {
  const { resyncBytes = 0, resyncTotalBytes = 0 } = stateOf(view, record, id) ?? {};
  if (resyncTotalBytes === 0) return undefined;
  const percent = Math.floor(100 * (1 - resyncBytes / resyncTotalBytes));
  return `the copy on ${hostnameOf(view, id)} is synchronizing (${percent}% done, ${formatBinarySize(resyncBytes)} left)`;
}

function blockedLink(view: ReadView, record: Replication): string | undefined {
  if (!isLinkBlocked(record, (id) => view.get('node', id))) return undefined;
  const hosts = record.copies.map((id) => hostnameOf(view, id)).join(' and ');
  const port = `${record.port}/${record.encrypted ? 'udp' : 'tcp'}`;
  return `the copies on ${hosts} cannot connect to each other: check that the firewalls allow port ${port} between them`;
}

function stateOf(view: ReadView, record: Replication, nodeId: string) {
  return copyStateOf(record, nodeId, (id) => view.get('node', id));
}
