import { spawn } from 'node:child_process';
import { ShoalError } from '../../../../../shared/errors.ts';
import { redact } from '../../../../../shared/redact.ts';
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

/** Runs a storage tool and returns its output. After a timeout it does not wait for the process, which may be unkillable. */
export function tool(
  command: string,
  args: readonly (string | number)[],
  options: Options = {},
): Promise<string> {
  const { input, secret, allowed = [], untimed } = options;
  return new Promise((resolve, reject) => {
    const child = spawn(command, args.map(String), {
      env: { ...TOOL_ENV, LVM_SUPPRESS_FD_WARNINGS: '1' },
      cwd: '/',
    });
    let [stdout, stderr] = ['', ''];
    const fail = (why: string) => {
      clearTimeout(timer);
      const reason = redact(why, secret ? [secret] : [])
        .trim()
        .replace(/\s+/g, ' ');
      const verb = command === 'drbdsetup' ? ` ${args[0]}` : '';
      reject(new ShoalError('unavailable', `${command}${verb} failed: ${reason}`));
    };
    const expire = () => {
      child.kill('SIGKILL');
      fail(`no result after ${TIMEOUT_MS / 1000} s`);
    };
    const timer = untimed ? undefined : setTimeout(expire, TIMEOUT_MS).unref();
    child.on('error', (error) => fail(error.message));
    child.stdout.on('data', (chunk) => (stdout += chunk));
    child.stderr.on('data', (chunk) => (stderr += chunk));
    child.on('close', (code, signal) => {
      clearTimeout(timer);
      if (code === 0 || allowed.includes(code ?? -1)) resolve(stdout);
      else fail(stderr || `exit status ${code ?? signal}`);
    });
    // If the tool exits before it has read all input, its exit status reports the failure.
    child.stdin.on('error', () => undefined);
    child.stdin.end(input);
  });
}
