import { execFile } from 'node:child_process';
import type { ExecutionContext } from 'ava';
import type { Host } from './cluster.ts';

/** Timeout that only stops a broken test. */
const COMMAND_MS = 500_000;

/**
 * Runs a shell transcript against a host and compares the output, including both stdout and stderr. `more` is added to
 * the environment.
 * - A line that starts with `$` is a command.
 * - `<id>` matches an id, and `...` matches anything.
 * - `=> 3` sets the expected exit code, which defaults to 0.
 */
export async function transcript(
  t: ExecutionContext,
  host: Host,
  session: string,
  more: Readonly<Record<string, string>> = {},
): Promise<void> {
  const lines = session.split('\n').map((line) => line.trim());
  const steps: { command: string; said: string[]; code: number }[] = [];
  for (const line of lines) {
    const last = steps.at(-1);
    if (line.startsWith('$ ')) steps.push({ command: line.slice(2), said: [], code: 0 });
    else if (line.startsWith('=> ') && last !== undefined) last.code = Number(line.slice(3));
    else if (line !== '') last?.said.push(line);
  }
  for (const { command, said, code } of steps) {
    const found = await typed(host, command, more);
    t.is(found.code, code, `${command}\n${found.text}`);
    t.regex(found.text, new RegExp(`^${said.map(pattern).join('\\s+')}$`, 's'), command);
  }
}

function typed(
  host: Host,
  command: string,
  more: Readonly<Record<string, string>>,
): Promise<{ code: number; text: string }> {
  const env = {
    PATH: process.env.PATH,
    DOCKER_HOST: `unix://${host.socket}`,
    ADDRESS: host.address,
    ...more,
  };
  return new Promise((resolve) => {
    const options = { env, timeout: COMMAND_MS };
    execFile('sh', ['-c', `exec 2>&1; ${command}`], options, (error, stdout) => {
      const code = typeof error?.code === 'number' ? error.code : error === null ? 0 : -1;
      resolve({ code, text: stdout.trim() });
    });
  });
}

function pattern(line: string): string {
  return line
    .replace(/[.*+?^${}()|[\]\\]/g, '\\$&')
    .replaceAll('<id>', '[0-9a-f]{12,64}')
    .replaceAll('\\.\\.\\.', '.*?');
}
