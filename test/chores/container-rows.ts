// Decides which rows outside of mounts a replica in Shoal is allowed to lose. This file imports no product code.

import type { Finding, Replica, Situation } from './judge.ts';
import { PLACES } from './places.ts';
import { CONTAINER_FILES } from './project.ts';

/** A row in the writable layer of a container. `number` is the slot of Shoal's replica, and `host` is the host of its container. */
export type ContainerRow = Readonly<{ row: string; service: string; number: number; host: string }>;

/** The services whose containers the user's last command is allowed to delete. */
export type Deletions = Readonly<{
  /** Compose has replaced their containers, and Shoal has asked before it did. */
  confirmed: readonly string[];
  scaledDown: readonly string[];
}>;

type Facts = Pick<Situation, 'compose' | 'shoal' | 'away' | 'containerRows' | 'deletions'> &
  Partial<Pick<Situation, 'project' | 'alerts'>>;

/** Returns a finding for each row that Shoal has lost without permission. */
export function lostContainerRows(facts: Facts): Finding[] {
  return facts.containerRows.flatMap((written): Finding[] => {
    const { row, service, number } = written;
    const replica = replicaOf(facts, written);
    if (has(replica, row) || mayLose(facts, written)) return [];
    const name = `${service}.${number}`;
    if (replica === undefined) return [{ text: `${name} with ${row} is gone`, isFinal: false }];
    if (replica.running === undefined) return [];
    const isInCompose = facts.compose[service]?.some((one) => has(one, row));
    const how = isInCompose ? 'cannot read' : 'has lost, without a confirmation,';
    const text = `${name} on ${replica.running.host} ${how} ${row} in ${CONTAINER_FILES.target} (container)`;
    // The alert about the files follows the replacement.
    return [{ text, isFinal: !canJoinLate(facts, written) }];
  });
}

/** Returns the rows that Shoal must still have after a check without findings. */
export function remainingContainerRows(facts: Facts): ContainerRow[] {
  return facts.containerRows.filter(
    (written) => has(replicaOf(facts, written), written.row) || !mayLose(facts, written),
  );
}

/** Reports whether a replica is allowed to wait for a rebooting host because of files in containers. */
export function waitsForFiles({ away, containerRows }: Facts, service: string, replica: Replica) {
  if (away?.reboot === undefined) return false;
  const before = away.before[service]?.find(({ number }) => number === replica.number);
  if (before?.running?.host !== away.host) return false;
  // A planned reboot keeps all tasks of such a service on the host.
  const isOwn = ({ number }: ContainerRow) =>
    away.reboot === 'planned' || number === replica.number;
  return containerRows.some(
    (one) => one.service === service && one.host === away.host && isOwn(one),
  );
}

function mayLose(facts: Facts, written: ContainerRow): boolean {
  const { away, deletions } = facts;
  const replica = replicaOf(facts, written);
  if (deletions?.confirmed.includes(written.service)) return true;
  if (replica === undefined) return deletions?.scaledDown.includes(written.service) ?? false;
  if (canJoinLate(facts, written) && isReported(facts, written)) return true;
  if (away?.host !== written.host || away.reboot !== undefined) return false;
  // A task that waits for a failed host keeps its container.
  return away.absence === 'drained' || replica.running !== undefined;
}

/** Reports whether a replica has to move to another host when another replica first writes to storage that they share. */
function canJoinLate({ project }: Facts, { service }: ContainerRow): boolean {
  const mounts = project?.services.find(({ name }) => name === service)?.mounts ?? [];
  return mounts.some(({ place }) => PLACES[place].isSharedLate);
}

function isReported({ alerts = [] }: Facts, { service, number, host }: ContainerRow): boolean {
  return alerts.some(
    ({ kind, cause }) =>
      kind === 'files-left-behind' && cause.includes(`_${service}.${number} on ${host} `),
  );
}

function replicaOf({ shoal }: Facts, { service, number }: ContainerRow): Replica | undefined {
  return shoal[service]?.find((one) => one.number === number);
}

function has(replica: Replica | undefined, row: string): boolean {
  return replica?.running?.rows[CONTAINER_FILES.target]?.includes(row) ?? false;
}
