import { ShoalError } from '../../errors.ts';
import type { Variables } from '../compose/interpolate.ts';
import { statusOfError } from '../resolve/client.ts';
import type { ClusterApi } from '../steps/apply.ts';
import { changeValues, type StoredValues } from './stored.ts';
import { type Format, GENERATE_KEY } from './x-generate.ts';

type Values = Readonly<Record<string, string>>;

/** The result of `x-generate` for one deployment. */
export type Generation = Readonly<{
  /** The value that each declared variable has in this deployment. */
  values: Values;
  /** The values that are new and random. */
  drawn: Values;
  /** The values to store before any service gets them. They are drawn, or the user has supplied them first. */
  pending: Values;
  /** The variables that are not drawn, because the user supplies their first value. */
  adopted: readonly string[];
  /** The variables for which the user supplies another value than the stored one. */
  overridden: readonly string[];
}>;

/**
 * Decides the value of each declared variable. An empty value in `supplied` counts as none, because CI systems set a missing
 * secret to an empty string. Throws ShoalError `failed-precondition` if a drawn value could not be stored.
 */
export function planGeneration(
  formats: ReadonlyMap<string, Format>,
  supplied: Variables,
  { Variables: stored, Generated, Obstacle }: StoredValues,
  draw: (format: Format, name: string) => string,
): Generation {
  const values: Record<string, string> = {};
  const drawn: Record<string, string> = {};
  const pending: Record<string, string> = {};
  const adopted: string[] = [];
  const overridden: string[] = [];
  for (const [name, format] of formats) {
    const [own, kept] = [supplied, stored].map((all) =>
      Object.hasOwn(all, name) ? all[name] : undefined,
    );
    const value = (own || kept) ?? draw(format, name);
    values[name] = value;
    if (!own && kept === undefined) drawn[name] = value;
    if (own && kept === undefined) adopted.push(name);
    if (kept !== undefined && kept !== value) overridden.push(name);
    if (Obstacle === undefined && !Generated.includes(name)) pending[name] = kept ?? value;
  }
  const names = Object.keys(drawn).join(', ');
  if (Obstacle !== undefined && names !== '')
    throw new ShoalError(
      'failed-precondition',
      `cannot generate ${names} for ${GENERATE_KEY}: ${Obstacle}. You can also set the value yourself`,
    );
  return { values, drawn, pending, adopted, overridden };
}

/** Returns the values that a stack has once `storePending` has succeeded. */
export function withPending(stored: StoredValues, { pending }: Generation): StoredValues {
  return { ...stored, Variables: { ...stored.Variables, ...pending } };
}

/** Stores the pending values. Returns false, and stores nothing, if another deployment has stored different ones. */
export async function storePending(
  api: Pick<ClusterApi, 'post'>,
  stack: string,
  pending: Values,
): Promise<boolean> {
  const Generated = Object.keys(pending);
  if (Generated.length === 0) return true;
  try {
    await changeValues(api, stack, { Variables: pending, Generated, IfAbsent: true });
    return true;
  } catch (error) {
    if (statusOfError(error) === 409) return false;
    throw error;
  }
}
