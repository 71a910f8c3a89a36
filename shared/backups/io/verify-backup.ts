import { BackupMessage } from '../../gen/shoal/v1/control.ts';
import { BackupFileError, damaged, type FileHeader } from '../format.ts';
import { TarStructureCheck } from '../tar-structure.ts';
import { isCorruptArchive, uncompressedArchive } from './archive-compression.ts';
import { openSealedBackup } from './open-sealed-backup.ts';
import { openVolumeTar } from './volume-tar.ts';

/**
 * Reads a whole backup, and throws unless it can be decrypted, is complete and is what its name states. The archive of
 * a volume is also decompressed and parsed. Nothing is written to disk. `holdsTar` is set for a store that holds volumes
 * in the format of `volume-tar.ts`.
 */
export async function verifyBackup(
  { clusterId, volume }: Readonly<{ clusterId: string; volume: string }>,
  file: AsyncIterable<Uint8Array>,
  passphrase: string,
  holdsTar = false,
): Promise<void> {
  const chunks = file[Symbol.asyncIterator]();
  const checkName = (header: Omit<FileHeader, 'kdf'>) => {
    if (header.clusterId !== clusterId || (header.volume?.name ?? '') !== volume)
      throw new BackupFileError(
        'the file was renamed: it is the backup of another cluster or volume',
      );
  };
  try {
    if (holdsTar && volume !== '') {
      const { header, archive } = await openVolumeTar(chunks);
      checkName(header);
      return await checkTar(archive);
    }
    const { header, messages } = await openSealedBackup(chunks, passphrase);
    const first = await messages.next();
    checkName(header);
    if (volume === '') await checkState(first.value, messages);
    else await checkArchive(messages);
  } finally {
    await chunks.return?.();
  }
}

async function checkState(first: Uint8Array, rest: AsyncIterable<Uint8Array>): Promise<void> {
  const kindOf = (encoded: Uint8Array) => BackupMessage.decode(encoded).message?.$case;
  let chunks = 0;
  for await (const message of rest) {
    if (kindOf(message) !== 'chunk') throw damaged('it contains an unknown message');
    chunks++;
  }
  if (kindOf(first) !== 'header' || chunks === 0) throw damaged('it contains no cluster state');
}

async function checkTar(tar: AsyncIterable<Uint8Array>): Promise<void> {
  const check = new TarStructureCheck();
  for await (const chunk of tar) check.add(chunk);
  check.end();
}

async function checkArchive(archive: AsyncIterable<Uint8Array>): Promise<void> {
  await checkTar(uncompressedArchive(archive)).catch((error: unknown) => {
    throw isCorruptArchive(error) ? damaged('the archive cannot be decompressed', error) : error;
  });
}
