// Converts files between Windows and containers.
import { mountPathOf, withSlashes } from '../../shared/project/compose/paths.ts';

/**
 * Returns the mode that a file from Windows gets in a container. Windows has no executable bit and reports all files as
 * writable by everyone. Like Docker, this makes every file executable, and writable only by its owner.
 */
export const modeFromWindows = (mode: number) => (mode | 0o111) & 0o755;

/** Returns the target that a symbolic link or junction from Windows gets in a container. */
export const linkFromWindows = (target: string) => withSlashes(mountPathOf(target));

/** Windows reserves these names for devices, even if they have an extension. */
const DEVICE = /^(con|conin\$|conout\$|prn|aux|nul|(com|lpt)[\d¹²³]) *(\.|$)/i;

/**
 * Splits the name of a tar entry into components. Returns undefined if the name leaves the directory of the archive, or if
 * Windows would reject or change a component.
 */
export function windowsComponents(name: string): string[] | undefined {
  const components = name.split('/').filter((each) => each !== '' && each !== '.');
  const isInvalid = (each: string) => /[<>:"\\|?*\p{Cc}]|[. ]$/u.test(each) || DEVICE.test(each);
  return components.some(isInvalid) ? undefined : components;
}
