import { existsSync } from 'node:fs';
import { runProgram } from '../../../../shared/io/run-program.ts';

const TIMEOUT_MS = 10_000;

export function hasSystemd(): boolean {
  return existsSync('/run/systemd/system');
}

/** Reports whether systemd is shutting down or rebooting the host. */
export async function isShuttingDown(): Promise<boolean> {
  if (!hasSystemd()) return false;
  // The command fails in every state except "running", but it always prints the state.
  const options = { timeoutMs: TIMEOUT_MS };
  const result = await runProgram('systemctl', ['is-system-running'], options).catch(
    () => undefined,
  );
  return result?.stdout.trim() === 'stopping';
}
