import { ShoalError } from '../../../shared/errors.ts';
import { isVolumeName } from '../../../shared/model/volume/volume-name.ts';

/** Throws `invalid-argument` if the name is not a valid volume name. */
export function checkVolumeName(name: string): void {
  if (isVolumeName(name)) return;
  throw new ShoalError(
    'invalid-argument',
    `create ${name}: "${name}" includes invalid characters for a local volume name, only "[a-zA-Z0-9][a-zA-Z0-9_.-]" are allowed. If you intended to pass a host directory, use absolute path`,
  );
}

/** The built-in volume driver. All other drivers are plugins. */
export const LOCAL_DRIVER = 'local';
