import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { promisify } from 'node:util';

const TIMEOUT_MS = 10_000;

export function hasSystemd(): boolean {
  return existsSync('/run/systemd/system');
}

/** Reports whether systemd is shutting down or rebooting the host. */
export async function isShuttingDown(): Promise<boolean> {
  if (!hasSystemd()) return false;
  // The command fails in every state except "running", but it always prints the state.
  const { stdout = '' } = await promisify(execFile)('systemctl', ['is-system-running'], {
    timeout: TIMEOUT_MS,
  }).catch((error: { stdout?: string }) => error);
  return stdout.trim() === 'stopping';
}
