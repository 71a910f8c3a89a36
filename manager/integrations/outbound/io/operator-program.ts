import { isShoalError, messageOf } from '../../../../shared/errors.ts';
import { exitReason, runProgram } from '../../../../shared/io/run-program.ts';
import type { Log } from '../../../../shared/log.ts';

/**
 * Timeout for the executable. It is long because provisioning a host or propagating a DNS record takes minutes.
 */
const TIMEOUT_MS = 600_000;
const MAX_OUTPUT_BYTES = 16 * 1024;
const MAX_LINES = 50;
const MAX_LINE_LENGTH = 300;

/** With `onOutput`, the standard output is a result, and is not logged. */
type ProgramInput = Readonly<{ text: string; secret: string; onOutput?: (stdout: string) => void }>;

/**
 * Runs the operator's executable at `path` without a shell, with the action as its only argument and the input on stdin.
 * `title` names the program in the log. A call resolves with an error message, or with undefined on success.
 */
export function operatorProgram(title: string, path: string, log: Log, withinMs = TIMEOUT_MS) {
  return {
    async call(
      action: string,
      { text, secret, onOutput }: ProgramInput,
      signal: AbortSignal,
    ): Promise<string | undefined> {
      const linesOf = (output: string) => {
        // Drop a truncated last line, which could end in a partial secret that would not be redacted.
        const isTruncated = Buffer.byteLength(output) >= MAX_OUTPUT_BYTES;
        const whole = isTruncated ? output.slice(0, output.lastIndexOf('\n') + 1) : output;
        return (secret === '' ? whole : whole.replaceAll(secret, '***'))
          .split('\n')
          .filter((line) => line.trim() !== '')
          .map((line) => line.slice(0, MAX_LINE_LENGTH));
      };
      const logOutput = ({ stdout, stderr }: Readonly<{ stdout: string; stderr: string }>) => {
        for (const line of [...linesOf(stdout), ...linesOf(stderr)].slice(0, MAX_LINES))
          log.info(`output of the ${title}`, { action, line });
      };
      try {
        const result = await runProgram(path, [action], {
          input: text,
          isUserProgram: true,
          killsGroup: true,
          timeoutMs: withinMs,
          keepBytes: MAX_OUTPUT_BYTES,
          onKilled: logOutput,
          signal,
        });
        onOutput?.(result.stdout);
        logOutput(onOutput ? { ...result, stdout: '' } : result);
        if (result.status === 0) return undefined;
        return linesOf(result.stderr).at(-1) ?? exitReason(result);
      } catch (error) {
        if (signal.aborted) return 'this manager is no longer the leader';
        if (isShoalError(error, 'deadline-exceeded')) return `timed out after ${withinMs / 1000} s`;
        return `cannot run ${path}: ${messageOf(error)}`;
      }
    },
  };
}

/** Returns a function that passes a request to the operator's executable as JSON, and resolves with its output. It throws on failure. */
export function jsonProgram(title: string, path: string, log: Log, withinMs: number) {
  const program = operatorProgram(title, path, log, withinMs);
  return async (action: string, request: object, signal: AbortSignal): Promise<string> => {
    let output = '';
    const text = `${JSON.stringify({ action, ...request })}\n`;
    const onOutput = (stdout: string) => {
      output = stdout;
    };
    const error = await program.call(action, { text, secret: '', onOutput }, signal);
    signal.throwIfAborted();
    if (error !== undefined) throw new Error(`the ${title} failed: ${error}`);
    return output;
  };
}
