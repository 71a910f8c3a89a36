import { BackupFileError, type FileHeader } from '../../../shared/backups/format.ts';
import { openSealedBackup } from '../../../shared/backups/io/open-sealed-backup.ts';
import { textMap } from '../../../shared/json/codec.ts';
import { parseJson } from '../../../shared/json/fields.ts';

export type VolumeBackup = Readonly<{
  header: FileHeader;
  labels: Readonly<Record<string, string>>;
  /** The compressed tar archive. Its last chunk is yielded only after the whole file has been verified. */
  archive: AsyncIterable<Uint8Array>;
}>;

/** Decrypts the backup of a volume while it is read. Throws a BackupFileError if it is truncated or modified. */
export async function openVolumeBackup(
  chunks: AsyncIterator<Uint8Array>,
  passphrase: string,
): Promise<VolumeBackup> {
  const { header, messages: archive } = await openSealedBackup(chunks, passphrase);
  if (header.volume === undefined)
    throw new BackupFileError('the file is not the backup of a volume');
  const labels = textMap.decode(parseJson(String((await archive.next()).value)), 'labels');
  return { header, labels, archive };
}
