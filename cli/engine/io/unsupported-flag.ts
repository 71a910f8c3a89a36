import { isUnknownToRelease } from '../../../shared/reasons/legacy.ts';
import { EngineError } from './engine.ts';

export function unsupportedFlag(flag: string, cause?: unknown): Error {
  const message = `the managers do not support ${flag}: run "shoal cluster upgrade"`;
  return new Error(message, { cause });
}

/**
 * Awaits a request that a daemon of an earlier release rejects if one of the `flags` is set, and then names the flags
 * in the error. `flags` has the values by name.
 */
export async function requiringSupport<T>(
  flags: Readonly<Record<string, unknown>>,
  request: Promise<T>,
): Promise<T> {
  try {
    return await request;
  } catch (error) {
    const used = Object.keys(flags).filter((name) => flags[name] !== undefined);
    const isUnknown =
      error instanceof EngineError && isUnknownToRelease('field or action', error.message);
    if (!isUnknown || used.length === 0) throw error;
    throw unsupportedFlag(used.map((name) => `--${name}`).join(' and '), error);
  }
}
