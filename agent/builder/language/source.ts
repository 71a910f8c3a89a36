import { type ErrorCode, ShoalError } from '../../../shared/errors.ts';
import { BuildError } from '../errors.ts';

export type SourceText = Readonly<{ name: string; content: string }>;

/** A 1-based, inclusive range of lines. */
export type Lines = Readonly<{ firstLine: number; lastLine: number }>;

/** The location for errors that concern the whole file. */
export const TOP: Lines = { firstLine: 1, lastLine: 1 };

/** Creates an error without a location. An enclosing `atLines` adds the lines. */
export function dockerfileError(message: string, code: ErrorCode = 'invalid-argument'): ShoalError {
  return new ShoalError(code, message);
}

/** Runs `action` and attaches `lines` to any ShoalError that it throws, unless the error already has a location. */
export function atLines<T>(source: SourceText, lines: Lines, action: () => T, prefix = ''): T {
  try {
    return action();
  } catch (error) {
    if (!(error instanceof ShoalError) || error instanceof BuildError) throw error;
    throw lineError(source, lines, prefix + error.message, error, prefix !== '');
  }
}

/** Returns Docker's prefix for syntax errors, which clients match on. */
export const parseErrorAt = (line: number) => `dockerfile parse error on line ${line}: `;

export function lineError(
  source: SourceText,
  { firstLine, lastLine }: Lines,
  message: string,
  cause: ShoalError,
  isParseError = false,
): BuildError {
  return new BuildError(cause.code, message, {
    cause,
    isParseError,
    source: { name: source.name, content: source.content, firstLine, lastLine },
  });
}

/**
 * Runs `action` and strips the Dockerfile location from its errors, so that an enclosing `atLines` supplies the
 * location. Use it for text that does not come from the Dockerfile, such as a base image's ONBUILD triggers.
 */
export function withoutLines<T>(action: () => T): T {
  try {
    return action();
  } catch (error) {
    if (error instanceof BuildError) throw dockerfileError(error.message, error.code);
    throw error;
  }
}
