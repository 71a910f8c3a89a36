// Decides whether a task whose container last ran before the host's boot is allowed to start. A node that starts it
// without a leader equals a node that kept running through a partition, so the same rules apply.

import { type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { partitionPolicyOf } from '../../../shared/model/service/partition.ts';
import { clusterMounts } from '../../../shared/model/volume/cluster-mounts.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';

/** How long a node looks for a leader before it uses its saved assignments. */
export const SEARCH_MS = 10_000;

/**
 * The result of the check for a copied disk (`../node/incarnation.ts`). `confirmed` means that a manager with a leader has
 * accepted this server since the boot. `restored` means that a manager knows a later state of the disk.
 */
export type DiskState = 'unchecked' | 'confirmed' | 'restored';

export type Search = Readonly<{
  /**
   * `current` while the node has the assignments of an open session, and `expected` while a manager is about to respond.
   */
  leader: 'current' | 'expected' | 'none';
  /** The time since shoald started, or since it lost a leader. */
  searchMs: number;
  disk: DiskState;
}>;

export type BootFacts = Search &
  Readonly<{
    /** The time since the leader last confirmed this node as alive. It is unknown after a boot. */
    contactAgeMs: number | undefined;
    /** Whether the store of this host's manager shows that the task was stopped after the assignments were saved. */
    isStopped: boolean;
    /** A local volume of the task that this node has handed over or replaced, if any. */
    outdatedVolume: string | undefined;
    hasSecret(id: string): boolean;
  }>;

export type BootDecision = Readonly<{ kind: 'start' } | { kind: 'wait'; reason: Reason }>;

export function admitAfterBoot(task: Task, facts: BootFacts): BootDecision {
  const reason =
    facts.leader === 'current' ? obstacleWithLeader(task, facts) : obstacleWithout(task, facts);
  return reason === undefined ? { kind: 'start' } : { kind: 'wait', reason };
}

/** Reports whether the node has stopped waiting for a leader, and uses its saved assignments. */
export function isOnItsOwn({ leader, searchMs, disk }: Search): boolean {
  // A leader has existed since the boot, and an agent tries only its own manager at first.
  const limitMs = disk === 'confirmed' ? 2 * SEARCH_MS : SEARCH_MS;
  return leader === 'none' && disk !== 'restored' && searchMs >= limitMs;
}

function obstacleWithLeader(task: Task, facts: BootFacts): Reason | undefined {
  if (task.desiredState !== TaskState.RUNNING) return { code: 'boot-not-wanted' };
  if (task.restartRequest?.isHeld) return { code: 'restart-held' };
  // The partition guard would stop the task again until the leader has confirmed a heartbeat.
  return lacksContact(task, facts) ? { code: 'boot-partition-policy' } : undefined;
}

function obstacleWithout(task: Task, facts: BootFacts): Reason | undefined {
  if (facts.disk === 'restored') return { code: 'boot-disk-restored' };
  if (!isOnItsOwn(facts)) return { code: 'boot-seeks-leader' };
  if (task.desiredState !== TaskState.RUNNING || facts.isStopped)
    return { code: 'boot-not-wanted' };
  if (!task.restartsInPlace) return { code: 'boot-needs-leader' };
  if (lacksContact(task, facts)) return { code: 'boot-partition-policy' };
  const [mount] = clusterMounts(task.spec);
  if (mount !== undefined) return { code: 'boot-cluster-volume', volume: mount.source };
  if (facts.outdatedVolume !== undefined)
    return { code: 'boot-volume-outdated', volume: facts.outdatedVolume };
  const secret = secretsInMemory(task).find(({ secretId }) => !facts.hasSecret(secretId));
  return secret && { code: 'boot-secret-missing', name: secret.secretName };
}

/** Returns the secrets that a reboot deletes. Writable shipped files are in a volume, and configs stay with the container. */
function secretsInMemory({ spec }: Task) {
  const { secrets = [], mounts = [] } = spec?.container ?? {};
  return secrets.filter(({ file }) => !mounts.some(({ target }) => target === file?.name));
}

/** Reports whether the managers may have replaced the task because they rely on its stop. */
function lacksContact(task: Task, { contactAgeMs = Infinity }: BootFacts): boolean {
  const policy = partitionPolicyOf(task.serviceLabels);
  return policy.kind === 'stop-after' && contactAgeMs >= policy.afterMs;
}
