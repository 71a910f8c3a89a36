import { BackupFileError } from '../../../../shared/backups/format.ts';
import { BackupMessage } from '../../../../shared/gen/shoal/v1/control.ts';
import type { StoreObject } from '../../../../shared/gen/shoal/v1/objects.ts';
import { StoreSnapshotChunk } from '../../../../shared/gen/shoal/v1/store.ts';
import { FIRST_FORMAT, readableFormat } from '../../../../shared/migrations/format.ts';
import { migrationsAfter } from '../../../../shared/migrations/list.ts';
import { migrateObjects } from '../../../../shared/migrations/objects.ts';
import { warn } from '../../../output/io/output.ts';
import { type BackupReader, openBackup } from '../../io/backup-file.ts';
import type { BackupSource } from '../../io/backup-source.ts';
import { withDownload } from '../../io/restore.ts';
import type { Passphrase } from '../../passphrase-variants.ts';
import { type LostCluster, lostCluster } from '../state.ts';
import type { StoredBackup } from '../volume-plan.ts';

/** `file` is a temporary, encrypted copy of the backup. */
export type OpenedState = Readonly<{ backup: StoredBackup; state: LostCluster; file: string }>;

/** Calls `use` with the first of the backups that is intact. A wrong passphrase is an error, and skips nothing. */
export async function withIntactState(
  source: BackupSource,
  backups: readonly StoredBackup[],
  passphrase: Passphrase,
  use: (opened: OpenedState) => Promise<void>,
): Promise<void> {
  for (const backup of backups) {
    const isIntact = await withDownload(source, backup.name, async (file) => {
      const reader = await openBackup(file).catch((error: unknown) => {
        if (!(error instanceof BackupFileError)) throw error;
        warn(`skipping ${backup.name}: ${error.message}`);
      });
      if (reader === undefined) return false;
      const state = await decode(reader, passphrase).finally(() => reader.close());
      if (state.cluster?.id !== backup.clusterId)
        throw new Error(`${backup.name} was renamed: it is not a backup of that cluster`);
      await use({ backup, state, file });
      return true;
    });
    if (isIntact) return;
  }
  throw new Error('the target contains no intact backup of the cluster');
}

async function decode(reader: BackupReader, passphrase: Passphrase): Promise<LostCluster> {
  const objects: StoreObject[][] = [];
  let format = FIRST_FORMAT;
  const passphrases = [passphrase.value, ...passphrase.legacyVariants];
  for await (const encoded of reader.messages(passphrases, () => undefined)) {
    const { message } = BackupMessage.decode(encoded);
    if (message?.$case === 'header') format = readableFormat('the backup', message.value.format);
    if (message?.$case === 'chunk') objects.push(StoreSnapshotChunk.decode(message.value).objects);
  }
  return lostCluster(migrateObjects(migrationsAfter(format), objects.flat()));
}
