import { spawn } from 'node:child_process';

/**
 * Environment for system tools. PATH contains only system directories, because a PATH set by npm can contain programs
 * with the same names. One of Shoal's dependencies ships an `nft`. HOME is /dev/null because `nft -i` keeps a command
 * history there, or in `/` if HOME is unset. Users' key bindings are disabled too.
 */
export const TOOL_ENV = {
  PATH: '/usr/sbin:/usr/bin:/sbin:/bin',
  LC_ALL: 'C',
  HOME: '/dev/null',
  INPUTRC: '/dev/null',
  EDITRC: '/dev/null',
};

/** Timeout after which a tool is killed. The slowest legitimate call is a dump of a very large table. */
const TIMEOUT_MS = 30_000;

export type CommandResult = Readonly<{ status: number; stdout: string; stderr: string }>;

/**
 * Runs a tool and returns its output and exit status, even if that is not 0. Throws only if the tool cannot be started.
 */
export function run(
  command: string,
  args: readonly string[],
  input: string | undefined = undefined,
): Promise<CommandResult> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, {
      env: TOOL_ENV,
      stdio: [input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
      timeout: TIMEOUT_MS,
    });
    const out: Buffer[] = [];
    const err: Buffer[] = [];
    child.stdout?.on('data', (chunk: Buffer) => out.push(chunk));
    child.stderr?.on('data', (chunk: Buffer) => err.push(chunk));
    child.on('error', reject);
    child.on('close', (code, signal) => {
      resolve({
        status: code ?? -1,
        stdout: Buffer.concat(out).toString(),
        stderr: Buffer.concat(err).toString() + (signal === null ? '' : `killed by ${signal}`),
      });
    });
    if (child.stdin !== null) {
      // If the tool exits before it has read all input, its exit status reports the failure.
      child.stdin.on('error', () => undefined);
      child.stdin.end(input);
    }
  });
}
