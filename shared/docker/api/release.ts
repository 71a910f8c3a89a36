import type { Integer, StringMap } from './common.ts';
import type { VisitJson } from './routes.ts';
import type { ServiceSpecJson } from './service-spec.ts';

export type ReleaseState =
  | 'deploying'
  | 'paused'
  | 'deployed'
  | 'failed'
  | 'cancelled'
  | 'superseded';

/** `undo` is the automatic rollback of an atomic release. `baseline` records a stack that existed before its history. */
export type ReleaseKind = 'deploy' | 'rollback' | 'undo' | 'baseline';

export type ReleaseAction = 'create' | 'update' | 'remove' | 'keep';

/** A release of a stack, as `GET /stacks/{name}/releases` returns it. */
export type ReleaseJson = Readonly<{
  Stack: string;
  Number: Integer;
  /** `undo` is the rollback of a failed atomic release. `baseline` records a stack that existed before its history. */
  Kind: ReleaseKind;
  State: ReleaseState;
  /** Why the release is paused or has failed, or who has cancelled it. */
  Message: string;
  User: string;
  Note: string;
  /** The hash of the commit, for a deployment from Git. */
  Commit?: string;
  Atomic: boolean;
  AllowDowntime?: true;
  CreatedAt: string;
  FinishedAt?: string;
  /** When the stack is removed. Only the newest release's value applies. */
  ExpiresAt?: string;
  /** Set if the expiry also deletes the stack's own volumes. */
  ExpiresVolumes?: true;
  /** The number of the release that a rollback returns to. */
  RollbackTo?: Integer;
  FailedService?: string;
  /** The task whose exit caused the failure. */
  FailedTaskID?: string;
  /** The last log lines of that task, if the automatic rollback has removed its service. */
  FailedLog?: string;
  Warnings: readonly string[];
  /** Absent until the release has ended, and if none was recorded. */
  Verdict?: VerdictJson;
  /** The stack's services in the caller's scope. */
  Services: readonly ReleaseServiceJson[];
  /** The data that the release copies or converts. Present if there is any, and the caller can read all services. */
  Transfers?: readonly ReleaseTransferJson[];
  /** The services that were changed, removed or added after the release. It is empty except for the newest release. */
  Modified: readonly string[];
  /** The services that have returned to their specs from before the release, if it is the newest and has not succeeded. */
  RolledBack?: readonly string[];
  /** The number of the last successful release, if the rollbacks of its services have returned the whole stack to it. */
  RevertedTo?: Integer;
  /** The services that a release in progress waits for. `NoticeKind` is `failure` or `advice`, and absent for a wait. */
  Waiting: readonly Readonly<{ Name: string; Text: string; Notice: string; NoticeKind?: string }>[];
  /** The dependencies between the services. Present if the source was requested and the release has any. */
  Needs?: readonly Readonly<{ Service: string; On: string; Until: string; Optional: boolean }>[];
  /** Present if it was requested, the release has one, and the caller can change the whole stack. */
  Source?: StackSourceJson;
  /** The env files that have supplied the variables of `Source`, if the release has recorded them. */
  VariablesFiles?: readonly string[];
  /** Set if the source was requested and exists, but the caller is not allowed to read it. */
  SourceWithheld?: true;
}>;

/** The results of a release, for the services in the caller's scope. A result with the severity `failure` fails the release. */
export type VerdictJson = Readonly<{
  /** The inputs that the release changes, and those that its client has held back or could not check. */
  Inputs: readonly InputResultJson[];
  Addresses: readonly AddressResultJson[];
  /** The number of results that exceed the size limit. The least severe ones are omitted. */
  Omitted?: Integer;
}>;

/** `none` is a success, or a result that the user has asked for, as with `probe: false`. */
export type ResultSeverity = 'none' | 'warning' | 'failure';

export type InputResultJson = Readonly<{
  Service: string;
  /** A `file` is a config, or the shipped files of a bind. A `setting` is any other part of a service that is updated. */
  Kind: 'image' | 'file' | 'variable' | 'secret' | 'setting';
  /** The names of the inputs that have this result. The values of variables and secrets are never included. */
  Names: readonly string[];
  /** `held` is an input that stays as it is on purpose, like the image of a database. */
  Result: 'applied' | 'held' | 'not-applied' | 'unchecked';
  Severity: ResultSeverity;
  /** Empty for an applied input. */
  Reason: string;
}>;

export type AddressResultJson = Readonly<{
  Service: string;
  /** The host name and path of a route, or a published port. */
  Address: string;
  /** The name of the route. */
  Route?: string;
  /** Present for a TCP port. */
  PublishedPort?: Integer;
  Result: 'responded' | 'failed' | 'unchecked';
  Severity: ResultSeverity;
  /** Empty if the address has responded. */
  Reason: string;
  /** The last visit, if there was one. */
  Visit?: VisitJson;
}>;

/** The files and variables from which a deployment was computed. File names are relative to `Directory` if possible. */
export type StackSourceJson = Readonly<{
  /** The project's directory on the client. */
  Directory: string;
  /** The names of the files that are merged, in order. */
  Roots: readonly string[];
  /** The Compose files before interpolation, including those of `include` and `extends`. */
  Files: StringMap;
  Profiles: readonly string[];
  /** The name of the env file that supplies variables, which need not exist. Empty if no file does. */
  VariablesFile: string;
  /** Whether the file was first generated from running services. */
  Generated: boolean;
  /** The variables that override those of `VariablesFile`. They are stored in a secret. */
  Variables: StringMap;
  /** All files other than Compose files. They are stored in the same secret. */
  EnvFiles: StringMap;
  /** Present if the source depends on stored values, or has `Defaults`. It is stored in the same secret. */
  Values?: SourceValuesJson;
}>;

/** What a client needs to resolve the variables of a source again with other stored values. */
export type SourceValuesJson = Readonly<{
  /** The stored variables that the source uses. They override its env files. */
  Stored: StringMap;
  /** A digest of each variable and file that the stack had stored, by name. */
  Digests: StringMap;
  /** An env file with the definitions that the source needs from the env files that it does not include. */
  Defaults: string;
  /** The env files besides `.env` that supply all stored variables to a service. */
  ListFiles: readonly string[];
  /** The definitions that override a stored variable, because their files were not committed. */
  Overrides: readonly Readonly<{ File: string; Name: string }>[];
}>;

export type ReleaseTransferJson = Readonly<{
  Kind: 'copy' | 'conversion';
  /** A volume or a host path. For an anonymous volume, its path in the container. */
  From: string;
  /** The target of a copy, or `replicated` or `local`. */
  To: string;
  /** The node that has done the work. Empty until it is done, and after the result of a conversion was forgotten. */
  NodeName: string;
  /** The volume with the old copy of a conversion. */
  SetAside: string;
}>;

export type ReleaseServiceJson = Readonly<{
  Name: string;
  Action: ReleaseAction;
  /** The position of the change among the applied ones, starting at 1. It is 0 until the change is applied. */
  Applied: Integer;
  /** Present if the specs were requested, unless the release removes the service. */
  Spec?: ServiceSpecJson;
}>;

/** The response of `POST /stacks/{name}/releases` and of `POST /stacks/{name}/rollback`. */
export type CreatedReleaseJson = Readonly<{
  /** Absent if the stack already matches the request and no release is in progress. */
  Release?: ReleaseJson;
  /** Problems with images and proxies. */
  Warnings: readonly string[];
  /** Present for the dry run of a rollback that the nodes or the data would prevent. */
  Refusals?: readonly string[];
  /** Present for the dry run of a rollback with `AllowDestructive`. */
  Facts?: PlanFactsJson;
}>;

/** The facts about a release's changes that only the managers have. */
export type PlanFactsJson = Readonly<{
  /** The states of the local volumes and host paths that the changes concern, as far as they are certain. */
  Storage: Readonly<Record<string, 'written' | 'unwritten' | 'missing'>>;
  /** The release's secrets whose content `secret rotate` has replaced. */
  RotatedSecrets: readonly string[];
  /** The specs from before the changes that the caller may not know about. Without `Release`, no release has made them. */
  EarlierSpecs: readonly Readonly<{ Spec: ServiceSpecJson; Release?: Integer; User?: string }>[];
  /** The env files of the last deployment, if it has recorded them. */
  EnvFiles?: readonly string[];
  /** The local volumes that the services to be created have used before they were removed. */
  FormerVolumes?: readonly Readonly<{ Service: string; Volume: string }>[];
  /** The copies of local volumes and host paths that the release can join or leave. */
  VolumeCopies?: readonly Readonly<{
    /** Set for a host path with data on a node that the service's next constraints exclude. */
    Excluded?: boolean;
    Service: string;
    Volume: string;
    NodeID: string;
    NodeName: string;
  }>[];
  /** The anonymous volumes and volumes of images that the slots of services keep, although their specs do not name them. */
  KeptVolumes?: readonly Readonly<{
    Service: string;
    Source: string;
    Target: string;
    OfImage: boolean;
  }>[];
  /** Set if every node keeps an anonymous volume to which a task has written. */
  KeepsWrittenVolumes?: boolean;
  /** The autoscaled services that keep their present replica count, whatever count the release's spec has. */
  KeptCounts?: readonly string[];
  /** The local volumes and host paths of the services that the caller is not allowed to mount, and so cannot copy. */
  DeniedSources?: readonly string[];
}>;

/** The response of `POST /stacks/{name}/check`. */
export type ReleaseCheckJson = Readonly<{
  Refusals: readonly string[];
  Warnings: readonly string[];
  /** Present if the request has `AllowDestructive`. */
  Facts?: PlanFactsJson;
}>;
