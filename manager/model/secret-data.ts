import type { ReadView } from '../store/types.ts';
import { precondition } from './refuse.ts';

/** The content of a secret that managers use themselves; undefined when there is none of the name. Throws for one of a driver. */
export function secretData(view: Pick<ReadView, 'byName'>, name: string): Uint8Array | undefined {
  const spec = view.byName('secret', name)?.spec;
  if (spec?.driver === undefined) return spec?.data;
  throw precondition(
    `secret ${name} comes from the driver ${spec.driver.name}, which serves only tasks: use a secret without a driver`,
  );
}
