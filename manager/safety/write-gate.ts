// The gate for writing. It decides whether a task can start beside another writer of its data, or without the recorded
// data of a volume. Whatever no row of the table permits is refused.
import type { UpdateOrder } from '../../shared/model/http/update-order.ts';

/** The facts of each situation in which a task needs a permission to start. */
type Situations = Readonly<{
  /** An earlier task of the same slot still writes the data. */
  slot: Readonly<{
    order: UpdateOrder;
    /** False for the volume of an image, and for a cluster volume whose access mode allows only one writer. */
    allowsTwoWriters: boolean;
    isMarkedShared: boolean;
    /** Whether the data has the files of a well-known database. */
    isDatabase: boolean;
    hasRoute: boolean;
    /** Whether neither task comes from a deployment of Shoal. */
    isOfDockerClient: boolean;
    /** Whether the tasks belong to two runs of a scheduled job whose runs are allowed to overlap. */
    isOverlappingRun: boolean;
  }>;
  /** Two replicas or two services can run a server on the files of a well-known database. Other data can have several writers. */
  database: Readonly<{
    isMarkedShared: boolean;
    /** Whether the present specs already let as many servers open the files. */
    isAlreadyShared: boolean;
  }>;
  /** A `pre_start` step or a one-off task mounts data that a server writes. */
  step: Readonly<{
    /** Also true for a one-off task with `--allow-shared-volumes`. */
    isMarkedShared: boolean;
    /** Whether the command starts the server of a well-known database. */
    isDatabase: boolean;
    /** Whether the command starts the same process as the replicas. */
    isReplicaCommand: boolean;
    /** Whether the spec already lets several replicas write the data. */
    hasSeveralWriters: boolean;
    /** Whether a file gives a step its own options or variables, which usually select another mode of the program. */
    isDeclaredVariant: boolean;
  }>;
  /** Another service of the same stack writes the data. */
  stack: Readonly<{
    /** Whether the other writer is meant to keep the data. A writer that is removed or gives the data away is not. */
    isDeclared: boolean;
  }>;
  /** A service outside of the stack writes the volume or the host path. */
  otherStack: Readonly<{
    isExternal: boolean;
    /** Whether the volume has the stack's default name, and the other service mounts it as an external volume. */
    isLent: boolean;
    isAlreadyShared: boolean;
    isMarkedShared: boolean;
    /** Whether the operator has passed `--allow-shared-volumes`. */
    isAllowed: boolean;
    isOfDockerClient: boolean;
  }>;
  /** A carry, a replacement or a recovery gives the data other content, so a write to the present content can be lost. */
  transfer: Readonly<{
    /** `preparing` lasts until the writers have to stop, and `switching` until the new content is in place. */
    phase: 'preparing' | 'switching' | 'done';
    mountsNewContent: boolean;
    /** Whether a recovery keeps the task's service from starting anyway. */
    isHeld?: boolean;
  }>;
  /** The node with the recorded data of the volume is down or was removed. */
  lostData: Readonly<{
    policy: 'prefer' | 'follow' | 'require';
    /** Whether the node is still in the cluster, and its absence is planned. */
    isExpectedBack: boolean;
    /** Whether the node is still in the cluster, and a move from it or to it is unfinished. */
    isMoving: boolean;
    /** Whether the node's last report shows that no task has written to the volume. */
    isUnwritten: boolean;
    /** Whether the volume is for temporary files, caches, logs or packages. */
    isScratch: boolean;
  }>;
}>;

type Situation = keyof Situations;

/** The row that permits a start. With `warns`, the user gets a warning, because the data can still be at risk. */
export type Permission = Readonly<{ name: string; warns?: true }>;

type Row<S extends Situation> = Permission &
  Readonly<{ applies: (facts: Situations[S]) => boolean }>;

/** The first row that applies decides. */
const PERMISSIONS: { readonly [S in Situation]: readonly Row<S>[] } = {
  slot: [
    {
      name: 'marked-shared',
      applies: (it) => it.allowsTwoWriters && it.order === 'start-first' && it.isMarkedShared,
    },
    {
      // As in Swarm, such a task also starts if the old one does not exit in time.
      name: 'docker-client',
      warns: true,
      applies: (it) => it.allowsTwoWriters && it.isOfDockerClient && !it.isDatabase,
    },
    {
      // A web application usually keeps uploads in its volume, and would lose requests if it stopped first.
      name: 'route',
      warns: true,
      applies: (it) =>
        it.allowsTwoWriters && !it.isDatabase && it.order === 'start-first' && it.hasRoute,
    },
    {
      name: 'overlapping-runs',
      applies: (it) => it.isOverlappingRun && (it.isMarkedShared || !it.isDatabase),
    },
  ],
  database: [
    { name: 'marked-shared', applies: (it) => it.isMarkedShared },
    { name: 'already-shared', applies: (it) => it.isAlreadyShared },
  ],
  step: [
    { name: 'marked-shared', applies: (it) => it.isMarkedShared },
    { name: 'other-command', applies: (it) => !it.isDatabase && !it.isReplicaCommand },
    { name: 'like-another-replica', applies: (it) => !it.isDatabase && it.hasSeveralWriters },
    { name: 'declared-variant', applies: (it) => !it.isDatabase && it.isDeclaredVariant },
  ],
  stack: [{ name: 'declared-together', applies: (it) => it.isDeclared }],
  otherStack: [
    { name: 'lent', applies: (it) => it.isLent },
    { name: 'already-shared', applies: (it) => it.isAlreadyShared },
    { name: 'marked-shared', applies: (it) => it.isMarkedShared },
    { name: 'allowed', applies: (it) => it.isAllowed },
    { name: 'external', warns: true, applies: (it) => it.isExternal },
    { name: 'docker-client', warns: true, applies: (it) => it.isOfDockerClient },
  ],
  transfer: [
    { name: 'before-the-switch', applies: (it) => it.phase === 'preparing' },
    { name: 'after-the-switch', applies: (it) => it.phase === 'done' && it.mountsNewContent },
    { name: 'held', applies: (it) => it.isHeld === true },
  ],
  lostData: [
    {
      name: 'prefer',
      applies: (it) => it.policy === 'prefer' && !it.isExpectedBack && !it.isMoving,
    },
    {
      name: 'unwritten',
      applies: (it) => it.policy !== 'require' && it.isUnwritten && !it.isExpectedBack,
    },
    { name: 'scratch', applies: (it) => it.policy !== 'require' && it.isScratch },
  ],
};

/** Returns the permission for a task to start in a situation, or undefined if the start is refused. */
export function permissionFor<S extends Situation>(
  situation: S,
  facts: Situations[S],
): Permission | undefined {
  return PERMISSIONS[situation].find(({ applies }) => applies(facts));
}
