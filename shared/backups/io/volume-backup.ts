import { textMap } from '../../json/codec.ts';
import { parseJson } from '../../json/fields.ts';
import { BackupFileError, type FileHeader } from '../format.ts';
import { openSealedBackup } from './open-sealed-backup.ts';
import { openVolumeTar, type VolumeTar } from './volume-tar.ts';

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

/** Opens the backup of `volume` in either format. `holdsTar` is set for a store that uses the one of `volume-tar.ts`. */
export async function openStoredVolume(
  chunks: AsyncIterator<Uint8Array>,
  {
    volume,
    passphrase,
    holdsTar,
  }: Readonly<{ volume: string; passphrase: string; holdsTar: boolean }>,
): Promise<VolumeTar> {
  const opened = await (holdsTar ? openVolumeTar(chunks) : openVolumeBackup(chunks, passphrase));
  const { name } = opened.header.volume ?? {};
  if (name !== volume)
    throw new BackupFileError(`the file was renamed: it contains the volume ${name}`);
  return opened;
}
