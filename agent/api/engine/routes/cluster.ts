import { retryConflicts } from '../../../../shared/async/retry-conflicts.ts';
import { withAccepted } from '../../../../shared/backups/names.ts';
import { SCHEDULE_CHANGED_STATUS } from '../../../../shared/backups/schedule-change.ts';
import { BACKUP_CONTENT_TYPE, backupFrame, backupFrames } from '../../../../shared/backups/wire.ts';
import { UpdateClusterRequest } from '../../../../shared/gen/shoal/v1/control.ts';
import {
  type BackupPrune,
  type BackupRun,
  BackupSchedule,
  BackupStatus,
  type BackupVerification,
  type Cluster,
  type ClusterSpec,
  type ImageBackupStatus,
  ImagePolicy,
  type VolumeBackupSettings,
  type VolumeBackupStatus,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  flag,
  int64,
  maybe,
  sparse,
  struct,
  text,
  texts,
  uint32,
} from '../../../../shared/json/codec.ts';
import { isObject } from '../../../../shared/json/fields.ts';
import { DEFAULT_HOST_POOL } from '../../../../shared/model/cluster/host-pool.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { ingressSettingsOf } from '../../../../shared/model/http/ingress-settings.ts';
import { publicKey } from '../../../image/trust/io/public-key.ts';
import {
  type Call,
  empty,
  errorResponse,
  HttpError,
  isTrue,
  json,
  type Reply,
} from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { hostPoolJson, hostPoolSpec } from '../json/host-pool.ts';
import { changedIngress, ingressJson } from '../json/ingress.ts';
import { accountField } from '../json/node-account.ts';
import { checkVersionGates } from '../version-gates.ts';
import { recoveryStartOf } from './recovery-start.ts';

type Deps = Pick<EngineDeps, 'access' | 'membership'>;

export const policyJson = struct<ImagePolicy>({
  keysPem: ['Keys', texts],
  repositories: ['Repositories', texts],
  vulnerabilityDb: ['VulnerabilityDb', sparse(text)],
  leastSeverity: ['LeastSeverity', sparse(text)],
});

export const scheduleJson = struct<
  Omit<BackupSchedule, 'requests' | 'suspended' | 'accepted' | 'newTargetRequest' | 'pruneRequests'>
>({
  schedule: ['Schedule', text],
  verifySchedule: ['VerifySchedule', text],
  timeZone: ['TimeZone', text],
  target: ['Target', text],
  endpoint: ['Endpoint', text],
  region: ['Region', text],
  passphraseSecret: ['PassphraseSecret', text],
  credentialsSecret: ['CredentialsSecret', text],
  credentialsProfile: ['CredentialsProfile', text],
  virtualHosted: ['VirtualHosted', flag],
  caSecret: ['CASecret', text],
  keepCount: ['KeepCount', uint32],
  keepForMs: ['KeepForMs', int64],
  volumes: [
    'Volumes',
    maybe(
      struct<VolumeBackupSettings>({
        selected: ['Selected', texts],
        labeled: ['Labeled', flag],
        all: ['All', flag],
        stacks: ['Stacks', texts],
        excluded: ['Excluded', texts],
        maxPauseMs: ['MaxPauseMs', int64],
      }),
    ),
  ],
});

export const statusJson = struct<Omit<BackupStatus, 'attempt' | 'holderNodeId' | 'lastOfVolumes'>>({
  doneUntilMs: ['DoneUntilMs', int64],
  requests: ['Requests', uint32],
  madeAtMs: ['MadeAtMs', int64],
  name: ['Name', text],
  bytes: ['Bytes', int64],
  shrunk: ['Shrunk', texts],
  verification: [
    'Verification',
    maybe(
      struct<BackupVerification>({
        doneUntilMs: ['DoneUntilMs', int64],
        checkedAtMs: ['CheckedAtMs', int64],
        passed: ['Passed', uint32],
        damaged: ['Damaged', texts],
        failed: ['Failed', uint32],
        errors: ['Errors', texts],
      }),
    ),
  ],
  images: [
    'Images',
    maybe(
      struct<ImageBackupStatus>({
        stored: ['Stored', uint32],
        failed: ['Failed', uint32],
        errors: ['Errors', texts],
      }),
    ),
  ],
  run: [
    'Run',
    maybe(
      struct<BackupRun>({
        awaitedNode: ['AwaitedNode', text],
        pausedTaskIds: ['PausedTaskIDs', sparse(texts)],
        obstacle: ['Obstacle', maybe(text)],
      }),
    ),
  ],
  targetSinceMs: ['TargetSinceMs', maybe(int64)],
  unremoved: ['Unremoved', maybe(uint32)],
  prune: [
    'Prune',
    maybe(
      struct<BackupPrune>({
        requests: ['Requests', uint32],
        removed: ['Removed', uint32],
        error: ['Error', text],
      }),
    ),
  ],
  failedAtMs: ['FailedAtMs', int64],
  error: ['Error', text],
  volumes: [
    'Volumes',
    maybe(
      struct<VolumeBackupStatus>({
        stored: ['Stored', uint32],
        failed: ['Failed', uint32],
        errors: ['Errors', texts],
        warnings: ['Warnings', texts],
      }),
    ),
  ],
});

/**
 * Cluster-wide routes that Docker does not have, for node load, backup and restore, the image policy, the host pool and
 * the HTTP ingress.
 */
export function clusterRoutes(deps: Deps): Route[] {
  return [
    ['GET /cluster/load', (call) => load(deps, call)],
    ['GET /cluster/backup', (call) => backup(deps, call)],
    ['POST /cluster/restore', (call) => restore(deps, call, false)],
    ['POST /cluster/drill', (call) => restore(deps, call, true)],
    ['GET /cluster/image-policy', (call) => imagePolicy(deps, call)],
    ['POST /cluster/image-policy', (call) => setImagePolicy(deps, call)],
    ['GET /cluster/backup-schedule', (call) => backupSchedule(deps, call)],
    ['POST /cluster/backup-schedule', (call) => setBackupSchedule(deps, call)],
    ['POST /cluster/backup-schedule/run', (call) => runBackup(deps, call)],
    ['POST /cluster/backup-schedule/prune', (call) => pruneBackups(deps, call)],
    ['POST /cluster/backup-schedule/resume', (call) => resumeBackups(deps, call)],
    ['POST /cluster/backup-schedule/accept', (call) => acceptBackup(deps, call)],
    ['GET /cluster/hosts', async (call) => json(hostPoolJson(await readCluster(deps, call)))],
    ['POST /cluster/hosts', (call) => setHostPool(deps, call)],
    ['GET /cluster/ingress', (call) => ingress(deps, call)],
    ['POST /cluster/ingress', (call) => setIngress(deps, call)],
  ];
}

/** Returns the fraction of CPU and memory that each node uses, and the account of its memory. */
async function load(deps: Deps, call: Call): Promise<Reply> {
  const { loads, accounts } = await deps.access.control(call.caller).nodeLoads(call.signal);
  return json(
    Object.entries(loads).map(([NodeID, { cpu, memory }]) => ({
      NodeID,
      CPU: cpu,
      Memory: memory,
      ...accountField(accounts[NodeID]),
    })),
  );
}

async function backup(deps: Deps, call: Call): Promise<Reply> {
  deps.access.control(call.caller); // Throws if this host is not a manager.
  const messages = deps.membership.backup(call.signal)[Symbol.asyncIterator]();
  // Read the first message before sending the headers, so that an immediate failure becomes a normal error response.
  const first = await messages.next().catch(asCluster);
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (let next = first; !next.done; next = await messages.next()) yield backupFrame(next.value);
  }
  return { kind: 'stream', status: 200, contentType: BACKUP_CONTENT_TYPE, chunks: chunks() };
}

async function restore(deps: Deps, call: Call, isDrill: boolean): Promise<Reply> {
  const { query, signal } = call;
  const nodeId = await deps.membership
    .restore(
      {
        listenAddress: query.get('listenAddr') ?? '',
        advertiseAddress: query.get('advertiseAddr') ?? '',
        dataPathAddress: query.get('dataPathAddr') ?? '',
        isDrill,
        messages: backupFrames(call.body()),
        recovery: recoveryStartOf(query),
      },
      signal,
    )
    .catch(asCluster);
  return json({ NodeID: nodeId });
}

async function imagePolicy(deps: Deps, call: Call): Promise<Reply> {
  const { cluster } = await deps.access.control(call.caller).getCluster(call.signal);
  return json(policyJson.encode(cluster?.spec?.imagePolicy ?? ImagePolicy.fromPartial({})));
}

/** Sets the cluster's image policy. An empty key list disables signature checks. */
async function setImagePolicy(deps: Deps, call: Call): Promise<Reply> {
  const given = policyJson.decode(await call.json(), '');
  for (const key of given.keysPem) publicKey(key);
  await changeCluster(deps, call, () => ({ imagePolicy: given }));
  return empty();
}

async function backupSchedule(deps: Deps, call: Call): Promise<Reply> {
  const { cluster } = await deps.access.control(call.caller).getCluster(call.signal);
  const schedule = cluster?.spec?.backupSchedule ?? BackupSchedule.fromPartial({});
  const status = cluster?.backupStatus ?? BackupStatus.fromPartial({});
  return json({
    ...(scheduleJson.encode(schedule) as object),
    Suspended: schedule.suspended,
    Accepted: schedule.accepted,
    Requests: schedule.requests,
    Status: statusJson.encode(status),
  });
}

/**
 * Sets the backup schedule. An empty target disables scheduled backups. Any other change keeps a suspension. With
 * `Previous`, the request fails unless those are the stored settings, so that it does not undo a concurrent change.
 */
async function setBackupSchedule(deps: Deps, call: Call): Promise<Reply> {
  const body = await call.json();
  const given = scheduleJson.decode(body, '');
  const previous = maybe(scheduleJson).decode(isObject(body) ? body.Previous : null, 'Previous');
  await changeCluster(deps, call, ({ backupSchedule: before = BackupSchedule.fromPartial({}) }) => {
    if (previous && !sameValue(scheduleJson.encode(previous), scheduleJson.encode(before)))
      throw new HttpError(SCHEDULE_CHANGED_STATUS, 'the backup schedule has changed: try again');
    return {
      backupSchedule: {
        ...given,
        requests: before.requests,
        pruneRequests: before.pruneRequests,
        suspended: given.target !== '' && before.suspended,
        accepted: given.target === '' ? [] : before.accepted,
      },
    };
  });
  return empty();
}

async function acceptBackup(deps: Deps, call: Call): Promise<Reply> {
  const name = call.query.get('name') ?? '';
  await changeCluster(
    deps,
    call,
    ({ backupSchedule: before = BackupSchedule.fromPartial({}) }) => ({
      backupSchedule: { ...before, accepted: withAccepted(before.accepted, name) },
    }),
  );
  return empty();
}

async function resumeBackups(deps: Deps, call: Call): Promise<Reply> {
  await changeCluster(deps, call, ({ backupSchedule: before }) => {
    if (!before?.target)
      throw new HttpError(400, 'no backups are scheduled: use shoal backup schedule');
    return { backupSchedule: { ...before, suspended: false } };
  });
  return empty();
}

/**
 * Requests a backup. Returns the sequence number of the request. The `Requests` counter in the backup status reaches
 * that number when the backup has succeeded or failed. With `after`, a request with a higher number takes the place of
 * this one, so that a client can repeat the call.
 */
async function runBackup(deps: Deps, call: Call): Promise<Reply> {
  const after = call.query.get('after');
  if (after !== null && !/^\d{1,10}$/.test(after))
    throw new HttpError(400, `invalid value for "after": "${after}" is not a request number`);
  const isNew = isTrue(call.query.get('newTarget'));
  let requests = 0;
  await changeCluster(deps, call, ({ backupSchedule: before }) => {
    const last = before?.requests ?? 0;
    const isRepeated = after !== null && last > Number(after);
    requests = isRepeated && (!isNew || before?.newTargetRequest === last) ? last : last + 1;
    const accepted = isNew && { newTargetRequest: requests };
    return {
      backupSchedule: { ...BackupSchedule.fromPartial(before ?? {}), requests, ...accepted },
    };
  });
  return json({ Requests: requests });
}

/** Requests the removal of the expired backups. `Status.Prune.Requests` reaches the returned number when that has ended. */
async function pruneBackups(deps: Deps, call: Call): Promise<Reply> {
  let pruneRequests = 0;
  await changeCluster(deps, call, ({ backupSchedule: before }) => {
    pruneRequests = (before?.pruneRequests ?? 0) + 1;
    return { backupSchedule: { ...BackupSchedule.fromPartial(before ?? {}), pruneRequests } };
  });
  return json({ Requests: pruneRequests });
}

export async function changeCluster(
  deps: Deps,
  call: Call,
  change: (spec: ClusterSpec) => Partial<ClusterSpec>,
): Promise<void> {
  const control = deps.access.control(call.caller);
  // The leader also writes the cluster object, for example for the progress of a backup or a reboot.
  await retryConflicts(async () => {
    const { cluster } = await control.getCluster(call.signal);
    if (cluster?.spec === undefined) throw new HttpError(503, 'the cluster is not initialized yet');
    const update = UpdateClusterRequest.fromPartial({ version: cluster.meta?.version ?? 0 });
    const spec = { ...cluster.spec, ...change(cluster.spec) };
    await checkVersionGates(control, 'cluster', spec, cluster.spec);
    await control.updateCluster({ ...update, spec }, call.signal);
  });
}

/** Updates the host pool's settings. Omitted fields keep their values. */
async function setHostPool(deps: Deps, call: Call): Promise<Reply> {
  const given = await call.json();
  await changeCluster(deps, call, ({ hostPool = DEFAULT_HOST_POOL }) => {
    const before = hostPoolSpec.encode(hostPool) as object;
    return { hostPool: hostPoolSpec.decode(isObject(given) ? { ...before, ...given } : given, '') };
  });
  return empty();
}

async function ingress(deps: Deps, call: Call): Promise<Reply> {
  return json(ingressJson.encode(ingressSettingsOf((await readCluster(deps, call)).spec)));
}

async function setIngress(deps: Deps, call: Call): Promise<Reply> {
  const given = await call.json();
  await changeCluster(deps, call, (spec) => ({
    httpIngress: changedIngress(ingressSettingsOf(spec), given),
  }));
  return empty();
}

export async function readCluster(deps: Deps, call: Call): Promise<Cluster> {
  const { cluster } = await deps.access.control(call.caller, call.reads).getCluster(call.signal);
  if (cluster === undefined) throw new HttpError(503, 'the cluster is not initialized yet');
  return cluster;
}

function asCluster(error: unknown): never {
  const { status, message } = errorResponse(error);
  throw new HttpError(status === 409 ? 503 : status, message, { cause: error });
}
