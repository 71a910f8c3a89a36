import { ShoalError } from '../../shared/errors.ts';

/**
 * Throws if the response for `path` lacks one of the fields. An older daemon would ignore them in a request. For a field
 * that a response can omit, `impliedBy` names another field that shows support for it.
 */
export async function requireSettings(
  engine: Readonly<{ get(path: string): Promise<object> }>,
  path: string,
  fields: readonly string[],
  impliedBy: Readonly<Record<string, string>> = {},
): Promise<void> {
  const current = await engine.get(path);
  const unknown = fields.filter((field) => !((impliedBy[field] ?? field) in current));
  if (unknown.length === 0) return;
  throw new ShoalError(
    'failed-precondition',
    `this manager does not support the setting ${unknown.join(', ')}: upgrade it`,
  );
}
