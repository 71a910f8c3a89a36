import { spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';

/**
 * Timeout for the executable. It is long because provisioning a host or propagating a DNS record takes minutes.
 */
const TIMEOUT_MS = 600_000;
const MAX_OUTPUT_BYTES = 16 * 1024;
const OUTPUT_TIMEOUT_MS = 1_000;
const MAX_LINES = 50;
const MAX_LINE_LENGTH = 300;

/**
 * Runs the operator's executable at `path` without a shell, with the action as its only argument and the input on stdin.
 * `title` names the program in the log. A call resolves with an error message, or with undefined on success.
 */
export function operatorProgram(title: string, path: string, log: Log, withinMs = TIMEOUT_MS) {
  return {
    async call(
      action: string,
      { text, secret }: Readonly<{ text: string; secret: string }>,
      signal: AbortSignal,
    ): Promise<string | undefined> {
      if (signal.aborted) return 'this manager is no longer the leader';
      // Use a separate process group, so that killing the program also kills its children.
      const child = spawn(path, [action], { detached: true, stdio: ['pipe', 'pipe', 'pipe'] });
      const output = { bytes: 0, stdout: '', stderr: '' };
      for (const name of ['stdout', 'stderr'] as const) {
        child[name].setEncoding('utf8').on('data', (chunk: string) => {
          const remainingBytes = MAX_OUTPUT_BYTES - output.bytes;
          output.bytes += chunk.length;
          if (remainingBytes > 0) output[name] += chunk.slice(0, remainingBytes);
        });
      }
      let killedBy = '';
      const kill = (why: string) => {
        killedBy ||= why;
        // There is no pid if the process failed to start.
        if (child.pid !== undefined) killGroup(child.pid);
      };
      const timer = setTimeout(() => kill(`timed out after ${withinMs / 1000} s`), withinMs);
      const onAbort = () => kill('this manager is no longer the leader');
      signal.addEventListener('abort', onAbort, { once: true });
      const closed = new Promise<void>((resolve) => child.once('close', () => resolve()));
      const ended = new Promise<string>((resolve) => {
        child.once('error', (error) => resolve(`cannot run ${path}: ${error.message}`));
        child.once('exit', (code, by) => {
          resolve(code === 0 ? '' : by === null ? `exit code ${code}` : `killed by ${by}`);
        });
      });
      // The program does not have to read its input. Only its exit code counts.
      child.stdin.on('error', (error) =>
        log.debug(`failed to write to the stdin of the ${title}`, {
          error: messageOf(error),
        }),
      );
      child.stdin.end(text);
      const why = await ended;
      clearTimeout(timer);
      signal.removeEventListener('abort', onAbort);
      // Limit the wait, because a background child such as a virtual machine can keep the pipes open.
      if (child.pid !== undefined) await Promise.race([closed, sleep(OUTPUT_TIMEOUT_MS)]);
      child.stdout.destroy();
      child.stderr.destroy();
      const clean = (message: string) => {
        // Drop a truncated last line, which could end in a partial secret that would not be redacted.
        const whole =
          output.bytes > MAX_OUTPUT_BYTES
            ? message.slice(0, message.lastIndexOf('\n') + 1)
            : message;
        return secret === '' ? whole : whole.replaceAll(secret, '***');
      };
      const lines = (clean(output.stdout) + clean(output.stderr)).split('\n').filter(isText);
      for (const line of lines.slice(0, MAX_LINES)) {
        log.info(`output of the ${title}`, {
          action,
          line: line.slice(0, MAX_LINE_LENGTH),
        });
      }
      if (killedBy !== '') return killedBy;
      const last = clean(output.stderr).split('\n').filter(isText).at(-1);
      return why === '' ? undefined : (last?.slice(0, MAX_LINE_LENGTH) ?? why);
    },
  };
}

const isText = (line: string) => line.trim() !== '';

function killGroup(pid: number): void {
  try {
    process.kill(-pid, 'SIGKILL');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}
