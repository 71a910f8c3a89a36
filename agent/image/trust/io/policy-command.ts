import { spawn } from 'node:child_process';

const TIMEOUT_MS = 30_000;
const MAX_REASON_BYTES = 1_024;

/**
 * Runs an operator's policy command, which approves by exiting with code 0. Throws if the command cannot start, times
 * out or exits with another code. The error includes the start of its output.
 */
export function runPolicyCommand(command: readonly string[], signal: AbortSignal): Promise<void> {
  const [program = '', ...args] = command;
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, {
      // Do not pass on the daemon's environment, which can contain proxy credentials.
      env: { PATH: process.env.PATH ?? '/usr/sbin:/usr/bin:/sbin:/bin' },
      cwd: '/',
      stdio: ['ignore', 'pipe', 'pipe'],
      timeout: TIMEOUT_MS,
      killSignal: 'SIGKILL',
      signal,
    });
    let printed = Buffer.alloc(0);
    const keep = (chunk: Buffer) => {
      if (printed.length < MAX_REASON_BYTES) printed = Buffer.concat([printed, chunk]);
    };
    child.stdout.on('data', keep);
    child.stderr.on('data', keep);
    child.on('error', reject);
    // Do not wait for `close`, because a background process could keep the output pipes open forever.
    child.on('exit', (code, killedBy) => {
      if (code === 0) return resolve();
      const exitReason =
        killedBy === null
          ? `exit code ${code}`
          : `killed by ${killedBy} (the time limit is ${TIMEOUT_MS / 1000} s)`;
      // Let the command's pending output arrive first, because the error message includes it.
      setImmediate(() => {
        const reason = printed.subarray(0, MAX_REASON_BYTES).toString().trim();
        child.stdout.destroy();
        child.stderr.destroy();
        reject(new Error(`${program} rejected the image: ${reason || exitReason}`));
      });
    });
  });
}
