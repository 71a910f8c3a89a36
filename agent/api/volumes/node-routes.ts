import { BACKUP_CONTENT_TYPE } from '../../../shared/backup.ts';
import { LONGEST_PAUSE_MS } from '../../../shared/backups/volume-selection.ts';
import type { Clock } from '../../../shared/clock.ts';
import { framedArchive, VOLUME_BACKUP_PATH } from '../../../shared/volumes/backup-stream.ts';
import { VOLUME_REPORT_PATH, volumeReportJson } from '../../../shared/volumes/node-report.ts';
import { clusterVolumesOf } from '../../containers/runtime/mounts.ts';
import type { Container, Runtime } from '../../containers/runtime/types.ts';
import { mountedClusterVolumes } from '../../containers/volume/cluster-mounts.ts';
import type { PausedUsers } from '../../containers/volume/io/paused-users.ts';
import { requireMount } from '../../containers/volume/io/published-mount.ts';
import type { VolumeArchives } from '../../containers/volume/io/volume-archives.ts';
import type { VolumeUsage } from '../../containers/volume/io/volume-usage.ts';
import { whileMounted } from '../../containers/volume/mounted-signal.ts';
import { decompressed } from '../../image/io/decompress.ts';
import { type Call, empty, HttpError, json, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import { compressed } from './io/compress.ts';
import { failIfStalled } from './stalled.ts';

export const VOLUME_RESTORE_PATH = '/volume-restore';

export type NodeVolumeDeps = Readonly<{
  runtime: Pick<Runtime, 'list' | 'events'>;
  clock: Clock;
  volumeUsage: Pick<VolumeUsage, 'report'>;
  volumeArchives: Pick<VolumeArchives, 'pack' | 'packMounted' | 'restoreMounted'>;
  pausedUsers: Pick<PausedUsers, 'whilePaused' | 'runPaused'>;
}>;

/** Returns the routes that managers call on this node. The manager has already authorized the user. */
export function nodeVolumeRoutes(deps: NodeVolumeDeps): Route[] {
  return [
    [`GET ${VOLUME_REPORT_PATH}`, (call) => report(deps, call)],
    [`GET ${VOLUME_BACKUP_PATH}`, (call) => backup(deps, call)],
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

/** Sends the cluster volume `id` or the local volume `name`. With `maxPauseMs`, its containers are paused meanwhile. */
function backup(deps: NodeVolumeDeps, { query, signal }: Call): Reply {
  const [id, name] = [query.get('id'), query.get('name') ?? ''];
  const maxPauseMs = Math.min(Number(query.get('maxPauseMs')), LONGEST_PAUSE_MS);
  const isUser = (container: Container) =>
    id === null
      ? container.config.mounts.some(
          (mount) => mount.type === 'volume' && mount.name === name && !mount.clusterVolume,
        )
      : mountsClusterVolume(container, id);
  async function* pack(within: AbortSignal): AsyncGenerator<Uint8Array> {
    if (id === null) return yield* await deps.volumeArchives.pack(name, within);
    const { path, requireSame } = await mounted(deps, id);
    yield* await deps.volumeArchives.packMounted(path, within);
    await requireSame();
  }
  async function* tar(): AsyncGenerator<Uint8Array> {
    const done = new AbortController();
    const open = AbortSignal.any([signal, done.signal]);
    const usable = id === null ? open : whileMounted(deps.runtime, id, open);
    const read = async (within: AbortSignal) => failIfStalled(deps.clock, pack(within), within);
    try {
      yield* maxPauseMs > 0
        ? deps.pausedUsers.whilePaused(isUser, maxPauseMs, usable, read)
        : await read(usable);
      // A volume that was unmounted too early would look empty.
      if (id !== null) await mounted(deps, id);
      usable.throwIfAborted();
    } finally {
      done.abort();
    }
  }
  return {
    kind: 'stream',
    status: 200,
    contentType: BACKUP_CONTENT_TYPE,
    chunks: framedArchive(compressed(tar())),
  };
}

/** The volume's containers are paused meanwhile, so that they see none of the files or all of them. */
export async function restoreMounted(deps: NodeVolumeDeps, id: string, call: Call): Promise<Reply> {
  const done = new AbortController();
  const usable = whileMounted(deps.runtime, id, AbortSignal.any([call.signal, done.signal]));
  try {
    const mount = await mounted(deps, id);
    await deps.pausedUsers.runPaused(
      (container) => mountsClusterVolume(container, id),
      LONGEST_PAUSE_MS,
      usable,
      (within) => deps.volumeArchives.restoreMounted(mount, decompressed(call.body()), within),
    );
    await mount.requireSame();
    return empty();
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
