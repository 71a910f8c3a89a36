import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import { exitReason, runProgram } from '../../../../../shared/io/run-program.ts';
import { redact } from '../../../../../shared/text/redact.ts';
import { TOOL_ENV } from '../../../../network/kernel/io/run.ts';

type Options = Readonly<{
  input?: string;
  /** A value to remove from error messages. */
  secret?: string;
  /** Exit codes other than 0 that are not failures. */
  allowed?: readonly number[];
  /** True for a command that changes a device. Its caller must not continue while it might still take effect. */
  untimed?: boolean;
}>;

const TIMEOUT_MS = 60_000;

/** Runs a storage tool and returns its output. Throws `unavailable` if the tool fails. */
export async function tool(
  command: string,
  args: readonly (string | number)[],
  { input, secret, allowed = [], untimed }: Options = {},
): Promise<string> {
  const fail = (why: string): never => {
    const reason = redact(why, secret ? [secret] : [])
      .trim()
      .replace(/\s+/g, ' ');
    const verb = command === 'drbdsetup' ? ` ${args[0]}` : '';
    throw new ShoalError('unavailable', `${command}${verb} failed: ${reason}`);
  };
  const result = await runProgram(command, args.map(String), {
    env: { ...TOOL_ENV, LVM_SUPPRESS_FD_WARNINGS: '1' },
    cwd: '/',
    input: input ?? '',
    timeoutMs: untimed ? Number.POSITIVE_INFINITY : TIMEOUT_MS,
  }).catch((error: unknown) => fail(messageOf(error)));
  const isSuccess = result.status === 0 || allowed.includes(result.status);
  return isSuccess ? result.stdout : fail(result.stderr || exitReason(result));
}
