import { VOLUME_EXISTING_ID_LABEL, VOLUME_EXISTING_NAME_LABEL } from '../labels/names.ts';

type Labeled = Readonly<{ labels: Readonly<Record<string, string>> }>;

/** The labels that attach a volume that already exists in the storage system. They are fixed at creation. */
export const EXISTING_LABELS = [VOLUME_EXISTING_NAME_LABEL, VOLUME_EXISTING_ID_LABEL] as const;

/** Reports whether a volume existed before it was added to the cluster. Shoal never deletes such a volume's data. */
export function isExisting(spec: Labeled | undefined): boolean {
  return EXISTING_LABELS.some((label) => spec?.labels[label] !== undefined);
}

export function existingIdOf(spec: Labeled | undefined): string | undefined {
  return spec?.labels[VOLUME_EXISTING_ID_LABEL];
}

/**
 * Returns the name for CreateVolume. The default is the volume's ID and not its name, because a driver returns the
 * existing volume for a known name. That could be the data of a forgotten volume, of another team or of another cluster.
 */
export function storageNameOf(volume: Readonly<{ id: string; spec: Labeled | undefined }>): string {
  return volume.spec?.labels[VOLUME_EXISTING_NAME_LABEL] ?? volume.id;
}
