import type { Config, Secret } from '../../shared/gen/shoal/v1/objects.ts';
import type { ReadView } from '../store/types.ts';
import { precondition } from './errors.ts';

/**
 * Returns the content of a secret for the managers' own use, or undefined if it does not exist. Throws if the secret
 * comes from a driver.
 */
export function secretData(view: Pick<ReadView, 'byName'>, name: string): Uint8Array | undefined {
  const secret = view.byName('secret', name);
  const driver = secret?.spec?.driver;
  if (driver === undefined) return secret && textData(secret);
  throw precondition(
    `secret ${name} comes from the driver ${driver.name}, which provides secrets only to tasks: use a secret without a driver`,
  );
}

/** Returns the bytes to decode when a manager reads a secret or config as text. */
export function textData(file: Secret | Config | undefined): Uint8Array {
  return file?.utf8Copy?.data ?? file?.spec?.data ?? new Uint8Array();
}

/** Returns a secret or config without its UTF-8 copy, which neither clients nor nodes receive. */
export function withoutCopy<T extends Secret | Config>(file: T): T {
  return file.utf8Copy === undefined ? file : { ...file, utf8Copy: undefined };
}
