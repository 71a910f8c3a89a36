import { exitReason, runProgram } from '../../../../shared/io/run-program.ts';

const TIMEOUT_MS = 30_000;
const MAX_REASON_BYTES = 1_024;

/**
 * Runs an operator's policy command, which approves by exiting with code 0. Throws if the command cannot start, times
 * out or exits with another code. The error includes the start of its output.
 */
export async function runPolicyCommand(
  command: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const [program = '', ...args] = command;
  const result = await runProgram(program, args, {
    // Do not pass on the daemon's environment, which can contain proxy credentials.
    env: { PATH: process.env.PATH ?? '/usr/sbin:/usr/bin:/sbin:/bin' },
    cwd: '/',
    isUserProgram: true,
    timeoutMs: TIMEOUT_MS,
    keepBytes: MAX_REASON_BYTES,
    signal,
  });
  if (result.status === 0) return;
  const reason = `${result.stdout}${result.stderr}`.slice(0, MAX_REASON_BYTES).trim();
  throw new Error(`${program} rejected the image: ${reason || exitReason(result)}`);
}
