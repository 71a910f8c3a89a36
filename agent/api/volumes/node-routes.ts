import { compressedArchive } from '../../../shared/backups/io/archive-compression.ts';
import { LONGEST_PAUSE_MS } from '../../../shared/backups/volume-selection.ts';
import { BACKUP_CONTENT_TYPE } from '../../../shared/backups/wire.ts';
import type { Clock } from '../../../shared/clock.ts';
import {
  BACKUP_LEASE_MS,
  BACKUP_LEASE_PATH,
  framedArchive,
  VOLUME_BACKUP_PATH,
} from '../../../shared/volumes/backup-stream.ts';
import {
  NODE_CONTENTS_PATH,
  nodeContentsJson,
  parseContentsQuery,
} from '../../../shared/volumes/contents-request.ts';
import { VOLUME_REPORT_PATH, volumeReportJson } from '../../../shared/volumes/node-report.ts';
import { clusterVolumesOf } from '../../containers/runtime/mounts/mounts.ts';
import type { Container, Runtime } from '../../containers/runtime/types.ts';
import { BackupReceiver, type ReceiverLimits } from '../../containers/volume/backup-receiver.ts';
import { mountedClusterVolumes } from '../../containers/volume/cluster-mounts.ts';
import type { HostContents } from '../../containers/volume/io/host-contents.ts';
import type { PausedUsers } from '../../containers/volume/io/paused-users.ts';
import { requireMount } from '../../containers/volume/io/published-mount.ts';
import type { VolumeArchives } from '../../containers/volume/io/volume-archives.ts';
import {
  type BackupSource,
  NEXT_ARCHIVE,
  type VolumeBackups,
} from '../../containers/volume/io/volume-backups.ts';
import type { VolumeUsage } from '../../containers/volume/io/volume-usage.ts';
import { whileMounted } from '../../containers/volume/mounted-signal.ts';
import { decompressed } from '../../image/io/decompress.ts';
import { withStallTimeout } from '../engine/streams/stall-timeout.ts';
import { type Call, empty, HttpError, json, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import { withKeepAlive } from './keep-alive.ts';

export const VOLUME_RESTORE_PATH = '/volume-restore';

const LEADER_WITH_LEASE: ReceiverLimits = { pausedMs: BACKUP_LEASE_MS, copiedMs: 60_000 };
/** A backup without a pause has no lease, and the leader is silent while it uploads a part. */
const LEADER_WITHOUT_LEASE: ReceiverLimits = { pausedMs: LONGEST_PAUSE_MS, copiedMs: 900_000 };
/** The containers are paused during a restore, so they must not wait long for a sender that is gone. */
const MIN_RESTORE_THROUGHPUT = { withinMs: 30_000, leastBytes: 1 };

export type NodeVolumeDeps = Readonly<{
  runtime: Pick<Runtime, 'list' | 'events'>;
  clock: Clock;
  volumeUsage: Pick<VolumeUsage, 'report'>;
  volumeArchives: Pick<VolumeArchives, 'restoreMounted'>;
  volumeBackups: Pick<VolumeBackups, 'localSource' | 'read'>;
  pausedUsers: Pick<PausedUsers, 'runPaused'>;
}>;

/** Returns the routes that managers call on this node. The manager has already authorized the user. */
export function nodeVolumeRoutes(
  deps: NodeVolumeDeps & Readonly<{ hostContents: Pick<HostContents, 'read'> }>,
): Route[] {
  const leases = new Map<string, BackupReceiver>();
  return [
    [`GET ${VOLUME_REPORT_PATH}`, (call) => report(deps, call)],
    [
      `GET ${NODE_CONTENTS_PATH}`,
      async ({ query, signal }) =>
        json(
          nodeContentsJson.encode(await deps.hostContents.read(parseContentsQuery(query), signal)),
        ),
    ],
    [`GET ${VOLUME_BACKUP_PATH}`, (call) => backup(deps, leases, call)],
    [
      `POST ${BACKUP_LEASE_PATH}`,
      ({ query }) => {
        const receiver = leases.get(query.get('lease') ?? '');
        if (receiver === undefined) throw new HttpError(404, 'no backup has this lease');
        receiver.renew();
        return empty();
      },
    ],
    [
      `POST ${VOLUME_RESTORE_PATH}`,
      (call) => restoreMounted(deps, call.query.get('id') ?? '', call),
    ],
  ];
}

async function report({ volumeUsage }: NodeVolumeDeps, { query }: Call): Promise<Reply> {
  const detail = query.get('detail');
  const known = detail === 'names' || detail === 'sizes' ? detail : 'mounted';
  return json(volumeReportJson.encode(await volumeUsage.report(known)));
}

/**
 * Sends an archive of each cluster volume `id`, and then of each local volume `name`. With `maxPauseMs`, they are read at
 * one point in time. A failure ends the response.
 */
function backup(
  deps: NodeVolumeDeps,
  leases: Map<string, BackupReceiver>,
  { query, signal: disconnected }: Call,
): Reply {
  const { clock, volumeBackups } = deps;
  const [ids, names, lease] = [query.getAll('id'), query.getAll('name'), query.get('lease')];
  if (ids.length + names.length === 0) throw new HttpError(400, 'no volume is specified');
  const maxPauseMs = Math.min(Number(query.get('maxPauseMs')) || 0, LONGEST_PAUSE_MS);
  const compression = query.get('compression') === 'zstd' ? 'zstd' : 'gzip';
  const receiver = new BackupReceiver(clock, lease ? LEADER_WITH_LEASE : LEADER_WITHOUT_LEASE);
  const warningLists = [...ids, ...names].map((): string[] => []);
  async function* tars(signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const sources: BackupSource[] = [];
    for (const id of ids) sources.push(await clusterSource(deps, id, signal));
    for (const name of names) sources.push(await volumeBackups.localSource(name));
    const warn = (warning: string, source: BackupSource) =>
      warningLists[sources.indexOf(source)]?.push(warning);
    yield* volumeBackups.read(sources, { maxPauseMs, receiver, warn, signal });
  }
  async function* frames(): AsyncGenerator<Uint8Array> {
    const done = new AbortController();
    const chunks = tars(AbortSignal.any([disconnected, done.signal]));
    if (lease) leases.set(lease, receiver);
    try {
      for (const warnings of warningLists) {
        const archive = withKeepAlive(clock, compressedArchive(nextArchive(chunks), compression));
        if (!(yield* framedArchive(archive, warnings))) return;
      }
    } finally {
      if (lease) leases.delete(lease);
      done.abort();
      await chunks.return(undefined);
    }
  }
  return { kind: 'stream', status: 200, contentType: BACKUP_CONTENT_TYPE, chunks: frames() };
}

/** Yields the chunks up to the next separator, and leaves the iterator open. */
async function* nextArchive(chunks: AsyncIterator<Uint8Array>): AsyncGenerator<Uint8Array> {
  for (;;) {
    const { done, value } = await chunks.next();
    if (done || value === NEXT_ARCHIVE) return;
    yield value;
  }
}

async function clusterSource(
  deps: NodeVolumeDeps,
  id: string,
  open: AbortSignal,
): Promise<BackupSource> {
  const signal = whileMounted(deps.runtime, id, open);
  const { path, requireSame } = await mounted(deps, id);
  return {
    path,
    isUser: (container) => mountsClusterVolume(container, id),
    signal,
    // A volume that was unmounted too early would look empty.
    confirm: () => requireSame().then(() => mounted(deps, id)),
  };
}

/** The volume's containers are paused meanwhile, so that they see none of the files or all of them. */
export async function restoreMounted(deps: NodeVolumeDeps, id: string, call: Call): Promise<Reply> {
  const done = new AbortController();
  const usable = whileMounted(deps.runtime, id, AbortSignal.any([call.signal, done.signal]));
  try {
    const mount = await mounted(deps, id);
    const tar = decompressed(withStallTimeout(call.body(), MIN_RESTORE_THROUGHPUT, deps.clock));
    let Warnings: string[] = [];
    await deps.pausedUsers.runPaused(
      (container) => mountsClusterVolume(container, id),
      LONGEST_PAUSE_MS,
      usable,
      async (within) => {
        Warnings = await deps.volumeArchives.restoreMounted(mount, tar, within);
      },
    );
    await mount.requireSame();
    return json({ Warnings });
  } finally {
    done.abort();
  }
}

function mountsClusterVolume(container: Container, id: string): boolean {
  return clusterVolumesOf(container.config).some((mount) => mount.id === id);
}

async function mounted({ runtime }: NodeVolumeDeps, id: string) {
  const mount = mountedClusterVolumes(await runtime.list()).get(id);
  if (mount === undefined) throw new HttpError(409, 'no running task has the volume mounted');
  return { ...mount, requireSame: await requireMount(mount) };
}
