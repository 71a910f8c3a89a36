import { type ErrorCode, isShoalError, ShoalError } from '../../shared/errors.ts';

/** A build that failed at certain lines of its Dockerfile, for clients that draw them. */
export class BuildError extends ShoalError {
  readonly source: Readonly<{
    /** Name of the file. */
    name: string;
    content: string;
    /** From 1, both included. */
    firstLine: number;
    lastLine: number;
  }>;
  /** Of a command that failed. */
  readonly exitCode: number | undefined;
  /** That command, with its shell. */
  readonly command: string | undefined;

  constructor(
    code: ErrorCode,
    message: string,
    options: ErrorOptions &
      Readonly<{ source: BuildError['source']; exitCode?: number; command?: string }>,
  ) {
    super(code, message, options);
    this.source = options.source;
    this.exitCode = options.exitCode;
    this.command = options.command;
  }
}

/** Undefined in place of the error `not-found`. */
export async function orMissing<T>(answer: Promise<T | undefined>): Promise<T | undefined> {
  try {
    return await answer;
  } catch (error) {
    if (isShoalError(error, 'not-found')) return undefined;
    throw error;
  }
}
