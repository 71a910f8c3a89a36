const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]*$/;
const MAX_NAME_LENGTH = 200; // A volume name becomes a directory name, which is limited to 255 bytes.

/** Reports whether a volume name is valid. A valid name is a single path component and cannot be `..`. */
export function isVolumeName(name: string): boolean {
  return name.length <= MAX_NAME_LENGTH && NAME.test(name);
}
