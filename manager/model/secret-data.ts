import type { ReadView } from '../store/types.ts';
import { precondition } from './errors.ts';

/**
 * Returns the content of a secret for the managers' own use, or undefined if it does not exist. Throws if the secret
 * comes from a driver.
 */
export function secretData(view: Pick<ReadView, 'byName'>, name: string): Uint8Array | undefined {
  const spec = view.byName('secret', name)?.spec;
  if (spec?.driver === undefined) return spec?.data;
  throw precondition(
    `secret ${name} comes from the driver ${spec.driver.name}, which provides secrets only to tasks: use a secret without a driver`,
  );
}
