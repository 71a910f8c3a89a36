import { ShoalError } from '../../shared/errors.ts';

/** Throws if the response for `path` lacks one of the fields. An older daemon would ignore them in a request. */
export async function requireSettings(
  engine: Readonly<{ get(path: string): Promise<object> }>,
  path: string,
  fields: readonly string[],
): Promise<void> {
  const current = await engine.get(path);
  const unknown = fields.filter((field) => !(field in current));
  if (unknown.length === 0) return;
  throw new ShoalError(
    'failed-precondition',
    `this manager does not support the setting ${unknown.join(', ')}: upgrade it`,
  );
}
