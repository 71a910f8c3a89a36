import { ShoalError } from '../../../shared/errors.ts';

/** Thrown when a RUN command exits with a non-zero code. */
export class CommandFailedError extends ShoalError {
  readonly exitCode: number;
  /** The full command line, including the shell. */
  readonly command: string;

  constructor(args: readonly string[], exitCode: number) {
    const command = args.join(' ');
    super(
      'invalid-argument',
      `process "${command}" did not complete successfully: exit code: ${exitCode}`,
    );
    this.exitCode = exitCode;
    this.command = command;
  }
}
