import { BackupFileError } from '../../../../shared/backups/format.ts';
import { changeLocation } from '../../../../shared/project/resolve/volume-locations.ts';
import { requestReason } from '../../../../shared/reasons/read.ts';
import { printable } from '../../../../shared/text/text.ts';
import { type Engine, EngineError } from '../../../engine/io/engine.ts';
import { repeat } from '../../../follow/io/repeat.ts';
import { transfer } from '../../../follow/io/transfer.ts';
import { clearProgress, printLine, showBytes, warn } from '../../../output/io/output.ts';
import { hasUploadedFiles, pathAt } from '../../../volume/io/volume-file.ts';
import type { VolumeStateJson } from '../../../volume/volume-move.ts';
import type { BackupSource } from '../../io/backup-source.ts';
import { restoreVolumeBackup } from '../../io/restore.ts';
import type { Host } from '../replacements.ts';
import type { PlannedVolume } from '../volume-plan.ts';
import { whileMounted } from './mounted.ts';
import { changeRecovery } from './progress.ts';

export type VolumeContext = Readonly<{
  engine: Engine;
  source: BackupSource;
  passphrase: string;
  /** The marks of the recovery when the command started. */
  marks: readonly string[];
}>;

/** Restores a local volume unless an earlier run has. Never overwrites data. Throws an error that states the obstacle. */
export async function restoreLocalVolume(
  context: VolumeContext,
  volume: PlannedVolume,
  node: Host,
): Promise<void> {
  const { engine, marks } = context;
  const { name } = volume;
  const key = `${name} ${volume.nodeId} ${node.id}`;
  if (marks.includes(`restored ${key}`)) return;
  if (volume.backups.length === 0) throw new Error('it has no backup');
  const path = `${pathAt({ ID: node.id }, name)}/state`;
  if ((await engine.get<VolumeStateJson>(path)).Empty) {
    await changeRecovery(engine, { Action: 'mark', Name: `started ${key}` });
    await upload(context, volume, node);
  } else if (!marks.includes(`started ${key}`)) {
    // The files of a restore appear all at once, so those in a volume that was found empty are complete.
    throw new Error(`${node.name} already has a volume with that name and with files: remove it`);
  }
  if (volume.needsRecord)
    await repeat(() => changeLocation(engine, name, { Action: 'restored', Node: node.id }));
  await changeRecovery(engine, { Action: 'mark', Name: `restored ${key}` });
}

/** Creates a cluster volume again and restores it, unless an earlier run has. `image` is used to mount it. */
export async function restoreClusterVolume(
  context: VolumeContext,
  volume: PlannedVolume,
  image: string | undefined,
): Promise<void> {
  const { engine, marks } = context;
  const { name } = volume;
  if (marks.includes(`restored ${name}`)) return;
  await changeRecovery(engine, { Action: 'recreate-volume', Name: name });
  if (volume.backups.length === 0) throw new Error('it has no backup');
  if (image === undefined)
    throw new Error('no image is available to mount it: select one with --mount-image');
  await whileMounted(engine, name, image, async () => {
    await upload(context, volume, undefined);
    await changeRecovery(engine, { Action: 'mark', Name: `restored ${name}` });
  });
}

/** Records that a volume is not restored, so that no later run writes to it. A cluster volume is created empty. */
export async function skipVolume(
  { engine }: VolumeContext,
  { name, kind }: PlannedVolume,
): Promise<void> {
  await changeRecovery(engine, { Action: 'mark', Name: `skipped ${name}` });
  if (kind === 'cluster') await changeRecovery(engine, { Action: 'recreate-volume', Name: name });
}

/** Restores the newest backup that is intact. A damaged one leaves the volume empty. */
async function upload(
  { engine, source, passphrase }: VolumeContext,
  { name: volume, backups }: PlannedVolume,
  node: Host | undefined,
): Promise<void> {
  const to = { volume, node: node?.id, mustExist: node === undefined, keepsRecords: true };
  for (const { name } of backups) {
    const from = { source, name, volume, passphrase };
    let result = `restored volume ${volume} from ${name}`;
    const send = async (isRetry: boolean) => {
      try {
        result = await restoreVolumeBackup(engine, from, to, showBytes(`of ${volume} read`));
      } catch (error) {
        // A cluster volume was just created, so only the attempt without a response can have filled it.
        const isFull =
          error instanceof EngineError && requestReason(error)?.code === 'volume-not-empty';
        if (!(isRetry && isFull && node === undefined)) throw error;
      }
    };
    const hasArrived = async () =>
      node !== undefined && (await hasUploadedFiles(engine, pathAt({ ID: node.id }, volume)));
    try {
      await transfer({ subject: `the restore of volume ${volume}`, send, hasArrived });
      clearProgress();
      printLine(printable(node === undefined ? result : `${result} on ${node.name}`));
      return;
    } catch (error) {
      if (!(error instanceof BackupFileError)) throw error;
      warn(`skipping ${name}: ${error.message}`);
    }
  }
  throw new Error('all of its backups are damaged');
}
