import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { runProgram } from '../../../../shared/io/run-program.ts';
import type { Log } from '../../../../shared/log.ts';
import { hasTool } from '../../kernel/io/network-features.ts';
import { TOOL_ENV } from '../../kernel/io/run.ts';
import { canMatchOwnLinks, NETWORK_MANAGER_FILE, NETWORKD_FILE } from '../settings.ts';

const NETWORKD_DIRECTORIES = ['/etc', '/run', '/usr/local/lib', '/usr/lib'].map(
  (root) => `${root}/systemd/network`,
);
const RELOAD_TIMEOUT_MS = 10_000;
/** The exit code of nmcli if NetworkManager is not running. */
const NOT_RUNNING = 8;

/**
 * Configures systemd-networkd and NetworkManager to ignore Shoal's links, even if they start later. Call it before the
 * first link is created. It never throws, because most hosts work without these settings.
 */
export async function excludeOwnLinks(log: Log): Promise<void> {
  const managers = [
    { name: 'systemd-networkd', file: NETWORKD_FILE, reload: reloadNetworkd },
    { name: 'NetworkManager', file: NETWORK_MANAGER_FILE, reload: reloadNetworkManager },
  ];
  for (const { name, file, reload } of managers) {
    try {
      if (await update(file)) await reload();
    } catch (error) {
      log.warn(`cannot configure ${name} to ignore Shoal's links`, { error: messageOf(error) });
    }
  }
}

/** Returns true if the file has changed. */
async function update({ path, text }: Readonly<{ path: string; text: string }>): Promise<boolean> {
  if (existsSync(path) && (await readFile(path, 'utf8')) === text) return false;
  await mkdir(dirname(path), { recursive: true });
  await replaceFile(path, async (file) => {
    // networkd does not run as root.
    await file.chmod(0o644);
    await file.writeFile(text);
  });
  return true;
}

/** A reload also reconfigures the links whose files netplan has rewritten, so it is skipped unless it is needed. */
async function reloadNetworkd(): Promise<void> {
  if (!existsSync('/run/systemd/netif/state')) return;
  for (const directory of NETWORKD_DIRECTORIES.filter((each) => existsSync(each))) {
    for (const name of await readdir(directory)) {
      const path = `${directory}/${name}`;
      if (!name.endsWith('.network') || path === NETWORKD_FILE.path || !existsSync(path)) continue;
      // An empty file masks another one.
      const text = await readFile(path, 'utf8');
      if (text !== '' && canMatchOwnLinks(text)) return command('networkctl', ['reload']);
    }
  }
}

async function reloadNetworkManager(): Promise<void> {
  if (!hasTool('nmcli') || !existsSync('/run/NetworkManager/devices')) return;
  await command('nmcli', ['general', 'reload', 'conf'], NOT_RUNNING);
}

async function command(program: string, args: readonly string[], alsoOk = 0): Promise<void> {
  const options = { env: TOOL_ENV, timeoutMs: RELOAD_TIMEOUT_MS };
  const { status, stderr } = await runProgram(program, args, options);
  if (status === 0 || status === alsoOk) return;
  throw new ShoalError('internal', `${program} ${args.join(' ')}: ${stderr.trim()}`);
}
