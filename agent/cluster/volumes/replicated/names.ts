export const MIB = 2 ** 20;
/** Size of a copy's DRBD metadata, whose bitmap covers 4 TiB. It is fixed, so that growing a volume moves nothing. */
export const METADATA_BYTES = 132 * MIB;

const PREFIX = 'shoal-';

/** Reports whether a volume ID is safe to use in paths and command arguments. */
export function isVolumeId(id: string): boolean {
  return /^[a-z0-9]{1,64}$/.test(id);
}

/** Returns the name of a volume's DRBD resource and logical volume. */
export function resourceName(volumeId: string): string {
  return PREFIX + volumeId;
}

/** Returns the volume of a DRBD resource, or undefined if Shoal did not create the resource. */
export function volumeOfResource(name: string): string | undefined {
  const id = name.slice(PREFIX.length);
  return name.startsWith(PREFIX) && isVolumeId(id) ? id : undefined;
}

/** Returns the size of the device for a volume. It does not depend on the backing store, so both copies agree on it. */
export function deviceBytes(sizeBytes: number): number {
  return Math.ceil(sizeBytes / MIB) * MIB;
}
