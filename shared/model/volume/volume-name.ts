const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]*$/;
const LONGEST_NAME = 200; // Directory names are limited to 255 bytes.

/** Reports whether a volume name is valid. A valid name is a single path component and cannot be `..`. */
export function isVolumeName(name: string): boolean {
  return name.length <= LONGEST_NAME && NAME.test(name);
}
