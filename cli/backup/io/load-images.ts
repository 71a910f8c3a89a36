import { entryTitle } from '../../../shared/backups/image-list.ts';
import type { NamedBackup } from '../../../shared/backups/names.ts';
import { messageOf } from '../../../shared/errors.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { clearProgress, printLine, showBytes, warn } from '../../output/io/output.ts';
import { imagesOfBackup, restoreImages } from '../images.ts';
import type { BackupSource } from './backup-source.ts';

/** Restores the images and shipped files of a cluster's backup, prints the results, and returns their number. */
export async function loadBackupImages(
  engine: Engine,
  source: BackupSource,
  backup: NamedBackup,
  passphrase: string,
): Promise<number> {
  try {
    const images = await imagesOfBackup(source, backup, passphrase);
    const restored = await restoreImages(engine, source, images, showBytes('loaded'));
    clearProgress();
    for (const title of restored.loaded) printLine(printable(`loaded ${title}`));
    for (const title of restored.present) printLine(printable(`already present: ${title}`));
    for (const message of images.warnings) warn(message);
    for (const [entry, message] of restored.failures) warn(`${entryTitle(entry)}: ${message}`);
    const { length } = images.entries;
    if (restored.failures.size > 0)
      throw new Error(`${restored.failures.size} of ${length} failed`);
    return length;
  } catch (error) {
    throw new Error(
      `cannot restore the images and shipped files: ${messageOf(error)}. To try again, run the command with --images-only`,
      { cause: error },
    );
  }
}
