// The result of the plan. A finding is a code with fields. `text.ts` renders it, and it never holds the value of a variable.

import type { OneCopyObstacle } from '../../model/volume/one-copy-text.ts';
import type { HeldImage, UncheckedFact, WrittenDirectory } from './facts.ts';

export type ChangeClass = 'destructive' | 'surprising' | 'ordinary';

/** A directory in a volume or on a host. */
export type Storage = Readonly<{
  /** `temporary` is a tmpfs, or a volume that no later task mounts. */
  kind: 'volume' | 'cluster-volume' | 'host-path' | 'temporary';
  /** The volume's name for one slot, or the host path. For the kind `temporary`, a description. */
  name: string;
  /** The directory below `name`, without a leading slash. */
  subpath: string;
}>;

/** One part of a service that is added, removed or changed. */
export type Difference = Readonly<{
  kind: 'added' | 'removed' | 'changed';
  /** Such as `variable`, `image` or `healthcheck`. */
  setting: string;
  /** Which one of the setting's items differs, such as the name of a variable. */
  item?: string;
  /** The values, if they can be shown. */
  from?: string;
  to?: string;
}>;

export type CarryObstacle =
  | 'not-writable'
  | 'driver'
  | 'node-template'
  | 'in-use'
  | 'merge'
  | 'left-over'
  | 'needs-hosts'
  | 'out-of-scope'
  | 'refused';

/** Why `x-replicate` does not apply to a volume. `service` is the one that causes it. */
export type Unreplicated = Readonly<{
  why:
    | 'opted-out'
    | 'host-path'
    | 'driver'
    | 'external'
    | 'availability-group'
    | 'read-only'
    | 'several-tasks'
    | 'cache'
    | 'template'
    | 'pinned'
    | 'unknown-copy';
  service?: string;
}>;

type OfService = Readonly<{ service: string }>;
type AtPath = OfService & Readonly<{ path: string }>;
/** `obstacle` is set if `--keep-data` cannot copy the data. `stopsReplicas` is set if the copy needs `--allow-downtime`. `isStopped` is set if the service has no replicas. */
type Replaced = AtPath &
  Readonly<{ to: Storage; obstacle?: CarryObstacle; stopsReplicas?: true; isStopped?: true }>;
type OfDatabase = OfService & Readonly<{ data: Storage }>;
type Differing = OfService & Readonly<{ differences: readonly Difference[] }>;

type Fields = {
  /** `to` takes the path of the written data in `from`. There is one finding for each slot with its own volume. */
  'data-replaced': Replaced & { from: Storage; isNew: boolean };
  /** `to` takes the path of an anonymous volume, which is deleted with its task. */
  'data-deleted': Replaced;
  /** The service has its copy of `data` on `node`, and has to share one with `others`, which have theirs on other nodes. They can be its own replicas. `successor` is the service's new name, if it continues with fewer replicas or on one node. */
  'copy-replaced': AtPath & {
    data: Storage;
    node: string;
    others: readonly Readonly<{ service: string; node: string }>[];
    successor?: string;
    isStopped?: true;
  };
  /** The new constraints exclude the `nodes` on which a host path has the service's data. */
  'host-path-left': AtPath & { data: Storage; nodes: readonly string[] };
  'secret-returns': OfService & { secret: string };

  /** `movedTo` is the path at which the service mounts the data instead. */
  'data-unmounted': AtPath & { from: Storage; movedTo?: string };
  'data-left': OfService & { kept: readonly Storage[] };
  /** A service is created again, for example after `stack rm`, without the volumes `kept` that it had. */
  'data-not-remounted': OfService & { kept: readonly Storage[] };
  /** Other services mount the volumes of a removed service, but not necessarily on its nodes. */
  'copies-left': OfService & { perNode: readonly Storage[] };
  /** A new service has an empty volume where a similar service, which is no longer in the files, has data. */
  /** `isAnonymous` is set if the volume is named after the service, so that no Compose file can mount it again. */
  'service-renamed': Replaced & { former: string; from: Storage; isAnonymous?: true };
  /** A volume is added at a path where the tasks have written to their containers or to anonymous volumes, if at all. `deletesData` is set if the tasks are known to have data there. */
  'path-covered': AtPath & { to: Storage; deletesData?: true };
  'anonymous-volume-dropped': AtPath;
  'driver-ignored': OfService & { volume: string };
  /** The new constraints can exclude the nodes of data that does not move with its tasks. */
  'data-stays-behind': OfService & { kept: readonly Storage[] };
  /** `kept` are the volumes of the removed slots. `perNode` are those of which each node has its own copy. */
  'fewer-replicas': OfService & {
    from: number | 'global';
    to: number;
    kept: readonly Storage[];
    perNode: readonly Storage[];
  };
  /** `other` is the service that already writes. */
  'second-writer': OfService & { data: Storage; other: string };
  /** A service with one replica gets more, each with the copy of its node, although it has not chosen that with a label. */
  'empty-replicas': OfService & { data: readonly Storage[] };
  /** The replicas have to run on the node that has `data`, but cannot all run there. */
  'replicas-cannot-fit': OfService & { data: Storage; obstacle: OneCopyObstacle };
  /** Replicas that share one copy of `data` get a setting for separate copies, but stay with it. `waits` is set if some of them then cannot run. */
  'replicas-stay': OfService & { data: Storage; waits: boolean };
  /** `isDatabaseUpgrade` is set if a database can get another major version. */
  'image-with-data': OfService & {
    from: string;
    to: string;
    data: readonly Storage[];
    isDatabaseUpgrade?: true;
  };
  /** Without `isComplete`, further files can exist. */
  'files-deleted': OfService & { directories: readonly WrittenDirectory[]; isComplete: boolean };
  /** `setting` selects a directory that no volume covers. `isEmptied` is set if the release deletes data there. */
  'database-outside-volume': OfService & { setting: string; isEmptied: boolean };
  /** PostgreSQL 18 or later has a mount at the data directory of earlier versions. */
  'postgres-mount-outdated': OfService & { major: number };
  'database-relocated': OfDatabase & { setting: string };
  /** RabbitMQ gets another hostname than `hostname`. */
  'database-renamed': OfDatabase & { hostname: string };
  /** Redis gets `appendonly`. */
  'snapshot-ignored': OfDatabase;
  'initialization-skipped': OfDatabase & { variables: readonly string[]; hasScripts: boolean };
  /** `paths` are in the image. `isServed` is set if one of them is in the document root of a web server. */
  'secret-in-image': OfService & { paths: readonly string[]; isServed: boolean };
  'database-emptied': OfService & { image: string };
  /** Each of the `ports` is that of a database or of an internal route, or was restricted to an address before. */
  'port-published': OfService & { ports: readonly string[] };
  /** Both the project and the tasks have changed `files` of a writable bind. Without a `choice`, the release is refused. */
  'bind-conflict': {
    services: readonly string[];
    files: readonly string[];
    nodes: readonly string[];
    cause: 'file' | 'database';
    choice?: 'keep' | 'overwrite';
  };
  /** The files of a deployed bind cannot be read. Without `isKept`, the release is refused. */
  'bind-unshipped': {
    services: readonly string[];
    source: string;
    reason: string;
    isKept: boolean;
  };
  'host-dropped': OfService & { hosts: readonly string[] };
  'variable-emptied': OfService & { variables: readonly string[] };
  'change-overwritten': Differing & { changedBy?: Readonly<{ release: number; user: string }> };
  'replication-ended': { volume: string; services: readonly string[] };
  /** The first deployment of an environment creates a stack, although the project already runs as `other`. */
  'project-runs-elsewhere': { environment: string; stack: string; other: string };
  /** The stack follows `branch`, whose next commit would undo the release. */
  'git-paused': { stack: string; branch: string; release: 'deployment' | 'rollback' };
  unchecked: UncheckedFact;
  /** The user supplies another value for a variable of `x-generate` than the stored one. */
  'value-overridden': { stack: string; variable: string };
  /** The service gets newly drawn `variables`, and `data` is not known to be empty. */
  'value-generated-for-data': OfService & {
    stack: string;
    variables: readonly string[];
    data: readonly Storage[];
  };
  'other-env-files': { before: readonly string[] | undefined; after: readonly string[] };

  /** The release copies the data that the service `former` has in `from`. That service differs only after a rename. */
  'data-carried': AtPath & {
    former: string;
    from: Storage;
    to: Storage;
    stopped: readonly string[];
  };
  /** The data of `from` is copied to `to`, but `service` still mounts only `from`. */
  'original-in-use': OfService & { from: Storage; to: Storage };
  /** `stopped` is set if a local volume is converted. Without `isMeasured`, the size is only a minimum. */
  'replication-started': {
    volume: string;
    sizeBytes: number;
    isMeasured: boolean;
    stopped?: readonly string[];
  };
  /** `unable` has the reasons of the nodes that cannot hold copies. */
  'replication-cost': {
    roundTripMs: number | undefined;
    fileNodes: readonly string[];
    unable: readonly string[];
  };
  'not-replicated': Unreplicated & { volume: string };
  /** The volume lacks files of the version that its services already have. */
  'bind-outdated': { source: string; nodes: readonly string[] };
  /** All replicas run on the node that has `data`. */
  'one-node': OfService & { data: Storage };
  'service-created': Differing;
  'service-updated': Differing;
  'service-removed': Differing;
  'service-rerun': OfService;
  /** The service stays, although it is no longer in the files. With `profile`, the files have it in that inactive profile. */
  'service-left-over': OfService & { profile?: string };
  'image-held': HeldImage;
  /** `isKept` is set if the nodes keep the anonymous volumes of the replicas, which the plan does not see. */
  'database-without-volume': OfService & { image: string; isKept?: true };
};

export type FindingCode = keyof Fields;

export type Finding<Code extends FindingCode = FindingCode> = {
  [C in Code]: Readonly<{ code: C } & Fields[C]>;
}[Code];

const CLASSES = {
  'data-replaced': 'destructive',
  'data-deleted': 'destructive',
  'copy-replaced': 'destructive',
  'host-path-left': 'destructive',
  'secret-returns': 'destructive',
  'data-unmounted': 'surprising',
  'data-left': 'surprising',
  'data-not-remounted': 'surprising',
  'copies-left': 'surprising',
  'service-renamed': 'surprising',
  'path-covered': 'surprising',
  'anonymous-volume-dropped': 'surprising',
  'driver-ignored': 'surprising',
  'data-stays-behind': 'surprising',
  'fewer-replicas': 'surprising',
  'second-writer': 'surprising',
  'empty-replicas': 'surprising',
  'replicas-cannot-fit': 'surprising',
  'replicas-stay': 'surprising',
  'image-with-data': 'surprising',
  'database-emptied': 'surprising',
  'files-deleted': 'surprising',
  'database-outside-volume': 'surprising',
  'postgres-mount-outdated': 'surprising',
  'database-relocated': 'surprising',
  'database-renamed': 'surprising',
  'snapshot-ignored': 'surprising',
  'initialization-skipped': 'surprising',
  'secret-in-image': 'surprising',
  'port-published': 'surprising',
  'bind-conflict': 'surprising',
  'bind-unshipped': 'surprising',
  'host-dropped': 'surprising',
  'variable-emptied': 'surprising',
  'value-overridden': 'surprising',
  'value-generated-for-data': 'surprising',
  'change-overwritten': 'surprising',
  'other-env-files': 'surprising',
  unchecked: 'surprising',
  'project-runs-elsewhere': 'surprising',
  'git-paused': 'surprising',
  'replication-ended': 'surprising',
  'original-in-use': 'surprising',
  'data-carried': 'ordinary',
  'one-node': 'ordinary',
  'replication-started': 'ordinary',
  'replication-cost': 'ordinary',
  'not-replicated': 'ordinary',
  'bind-outdated': 'ordinary',
  'service-created': 'ordinary',
  'service-updated': 'ordinary',
  'service-removed': 'ordinary',
  'service-rerun': 'ordinary',
  'service-left-over': 'ordinary',
  'image-held': 'ordinary',
  'database-without-volume': 'ordinary',
} as const satisfies Record<FindingCode, ChangeClass>;

/** The codes of the class `surprising`. */
export type WarningCode = {
  [Code in FindingCode]: (typeof CLASSES)[Code] extends 'surprising' ? Code : never;
}[FindingCode];

export function classOf(finding: Finding): ChangeClass {
  if (finding.code === 'service-renamed' && finding.isAnonymous) return 'destructive';
  return CLASSES[finding.code];
}

export function ofClass(findings: readonly Finding[], wanted: ChangeClass): Finding[] {
  return findings.filter((finding) => classOf(finding) === wanted);
}

/** Returns the findings with the destructive ones first and the ordinary ones last. */
export function byClass(findings: readonly Finding[]): Finding[] {
  return (['destructive', 'surprising', 'ordinary'] as const).flatMap((one) =>
    ofClass(findings, one),
  );
}
