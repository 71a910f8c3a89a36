import { Limiter } from '../../../../shared/async/limiter.ts';
import { entryTitle } from '../../../../shared/backups/image-list.ts';
import { digestOfName } from '../../../../shared/docker/reference.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { printable } from '../../../../shared/text/text.ts';
import { type Engine, EngineError } from '../../../engine/io/engine.ts';
import { clearProgress, printLine, showBytes, warn } from '../../../output/io/output.ts';
import { type BackupImages, imagesOfBackup, restoreImages } from '../../images.ts';
import type { BackupSource } from '../../io/backup-source.ts';
import type { OpenedState } from './read-state.ts';

const CONCURRENT_LOOKUPS = 8;

/** Returns the images of a backup. If their list is damaged, the rest of the backup can still be restored. */
export async function storedImages(
  source: BackupSource,
  { backup }: OpenedState,
  passphrase: string,
): Promise<BackupImages> {
  return await imagesOfBackup(source, backup, passphrase).catch((error: unknown) => ({
    clusterId: backup.clusterId,
    entries: [],
    bytes: 0,
    warnings: [`cannot read the list of images: ${messageOf(error)}`],
  }));
}

/** Returns the images of services that neither the backup, nor this host, nor a registry has, each with the reason. */
export async function missingImagesOf(
  engine: Engine,
  { state: { services, nodes } }: OpenedState,
  { entries }: BackupImages,
): Promise<Map<string, string>> {
  const containers = services.flatMap(({ spec }) => spec?.task?.container ?? []);
  const logins = new Map(containers.map(({ image, registryAuth }) => [image, registryAuth]));
  // The stored credentials also apply to the temporary services that mount cluster volumes.
  engine.useLogins(async (image) => logins.get(image) || undefined);
  const unpublished = new Set(nodes.flatMap((one) => one.description?.images?.unpublished ?? []));
  // A backup can have nodes that did not report which images are in no registry.
  const hasReports = nodes.every(({ description }) => description?.images !== undefined);
  const errorOf = (path: string) =>
    engine.get(path).then(
      () => undefined,
      (error: unknown) => {
        if (!(error instanceof EngineError)) throw error;
        return error.message;
      },
    );
  const reasonOf = async (image: string): Promise<string | undefined> => {
    const digest = digestOfName(image);
    const isStored = entries.some(
      (one) => one.kind === 'image' && (one.name === image || one.digest === digest),
    );
    const isUnpublished = unpublished.has(digest ?? '');
    if (isStored || (hasReports && digest !== undefined && !isUnpublished)) return undefined;
    if ((await errorOf(`/images/${digest ?? image}/json`)) === undefined) return undefined;
    if (isUnpublished) return 'it is in no registry, and not in the backup';
    const error = await errorOf(`/distribution/${image}/json`);
    return error && `it is not in the backup, and no registry provides it (${error})`;
  };
  const limiter = new Limiter(CONCURRENT_LOOKUPS);
  const images = [...logins.keys()];
  const reasons = await Promise.all(images.map((image) => limiter.run(() => reasonOf(image))));
  return new Map(images.flatMap((image, i) => (reasons[i] ? [[image, reasons[i]] as const] : [])));
}

/** Loads the images and shipped files. Returns the errors by the name of the entry. */
export async function loadImages(
  engine: Engine,
  source: BackupSource,
  images: BackupImages,
): Promise<Map<string, string>> {
  const { loaded, failures } = await restoreImages(engine, source, images, showBytes('loaded'));
  clearProgress();
  for (const title of loaded) printLine(printable(`restored ${title}`));
  for (const [entry, message] of failures) warn(`cannot restore ${entryTitle(entry)}: ${message}`);
  return new Map([...failures].map(([{ name }, message]) => [name, message]));
}
