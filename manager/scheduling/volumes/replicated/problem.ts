import type { Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Replication } from '../../../../shared/gen/shoal/v1/replication.ts';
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
  if (!record.formatted) {
    if (record.unverified)
      return 'the cluster was restored during creation: waiting for both copies to connect';
    return firstLost === undefined
      ? ''
      : `creation is waiting for ${host(firstLost)}, which is down`;
  }
  const override = `To continue with one copy and lose the writes that only the other one has, see "shoal volume promote ${name}"`;
  if (record.unverified) {
    return `no copy is known to have every acknowledged write: waiting for the copies on ${record.copies.map(host).join(' and ')} to connect and synchronize. ${override}`;
  }
  if (record.current.every((id) => lost.includes(id))) {
    const waiting = `waiting for ${record.current.map(host).join(' or ')}, because no other node has every acknowledged write`;
    return lost.length === record.copies.length ? waiting : `${waiting}. ${override}`;
  }
  if (lost.includes(record.primary)) {
    return `the primary ${host(record.primary)} is down: the volume fails over once the replication link is down too`;
  }
  return degradation(view, record, firstLost);
}

function degradation(view: ReadView, record: Replication, lost: string | undefined): string {
  const host = (id: string) => hostnameOf(view, id);
  const [failed] = record.failed;
  const behind = record.copies.find((id) => !record.current.includes(id));
  if (record.copies.length < 2) return 'degraded: no other node can hold a second copy';
  if (lost !== undefined) return `degraded: ${host(lost)} is down`;
  if (failed !== undefined) return `degraded: the disk of the copy on ${host(failed)} has failed`;
  if (behind !== undefined) return `degraded: the copy on ${host(behind)} is not synchronized yet`;
  const isIdle = record.primary === '' && record.capacityBytes < record.sizeBytes;
  return isIdle ? 'the file system grows when a task next uses the volume' : '';
}
