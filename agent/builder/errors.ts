import { type ErrorCode, isShoalError, ShoalError } from '../../shared/errors.ts';

/** A build error with the Dockerfile lines that caused it, so that clients can display them. */
export class BuildError extends ShoalError {
  readonly source: Readonly<{
    /** Name of the Dockerfile. */
    name: string;
    content: string;
    /** The line range is 1-based and inclusive. */
    firstLine: number;
    lastLine: number;
  }>;
  /** Exit code of the failed command, if any. */
  readonly exitCode: number | undefined;
  /** The failed command, including its shell. */
  readonly command: string | undefined;
  /** True for a syntax error, whose message already names the line. */
  readonly isParseError: boolean;

  constructor(
    code: ErrorCode,
    message: string,
    options: ErrorOptions &
      Readonly<{
        source: BuildError['source'];
        exitCode?: number;
        command?: string;
        isParseError?: boolean;
      }>,
  ) {
    super(code, message, options);
    this.source = options.source;
    this.exitCode = options.exitCode;
    this.command = options.command;
    this.isParseError = options.isParseError ?? false;
  }
}

/** Awaits `answer` and converts a `not-found` error to undefined. */
export async function orMissing<T>(answer: Promise<T | undefined>): Promise<T | undefined> {
  try {
    return await answer;
  } catch (error) {
    if (isShoalError(error, 'not-found')) return undefined;
    throw error;
  }
}
