import { readdir } from 'node:fs/promises';
import { isAbsolute } from 'node:path';
import { ShoalError } from '../../../../shared/errors.ts';
import { callPlugin } from '../../../../shared/plugins/io/plugin-client.ts';
import { hostPathOf, propagatedPath } from '../container-config.ts';
import { CSI_CONTROLLER, CSI_NODE, type CsiPlugin } from '../types.ts';
import { stopLogging } from './log-stream.ts';
import { type PluginFiles, realPath } from './plugin-files.ts';
import { type PluginProcess, START_TIMEOUT_MS } from './plugin-process.ts';

/** Calls a volume plugin once it accepts connections, and translates the path that `Mount` returns to the host. */
export async function callVolumePlugin(
  process: PluginProcess,
  files: PluginFiles,
  request: Readonly<{ method: string; body: Readonly<Record<string, unknown>>; timeoutMs: number }>,
): Promise<Record<string, unknown>> {
  const { method, body, timeoutMs } = request;
  const { plugin, socket } = process;
  // Managed plugins declare their type in config.json and need not implement the handshake.
  if (method === 'Plugin.Activate') return { Implements: ['VolumeDriver'] };
  await process.ready(Math.min(timeoutMs, START_TIMEOUT_MS));
  const target = { name: plugin.name, address: { kind: 'unix', path: socket } } as const;
  const response = await callPlugin(target, method, body, timeoutMs);
  const { Mountpoint: inside } = response;
  if (typeof inside !== 'string' || !isAbsolute(inside)) return response;
  const { base, path } = hostPathOf(plugin.config, files.paths(plugin), inside);
  const [realBase, real] = await Promise.all([realPath(base), realPath(path)]);
  if (`${real}/`.startsWith(`${realBase}/`)) return { ...response, Mountpoint: real };
  throw new ShoalError(
    'invalid-argument',
    `plugin "${plugin.name}" returned the mount point ${inside}, which is a link to a path outside the plugin`,
  );
}

export function csiPluginOf({ plugin, socket }: PluginProcess, files: PluginFiles): CsiPlugin[] {
  const { Types } = plugin.config.Interface;
  const [controller, node] = [Types.includes(CSI_CONTROLLER), Types.includes(CSI_NODE)];
  if (!controller && !node) return [];
  const host = files.paths(plugin).propagated;
  const propagatedMount = { host, plugin: propagatedPath(plugin.config) };
  return [{ name: plugin.name, socket, controller, node, propagatedMount }];
}

/** Returns a function that ends the logs that an earlier shoald process left open in a running plugin. */
export async function abandonedLogs(
  process: PluginProcess,
  files: PluginFiles,
): Promise<() => Promise<void>> {
  // The directory does not exist after a reboot.
  const names = await readdir(files.paths(process.plugin).logging).catch(() => []);
  return async () => {
    if (names.length > 0) await process.ready(START_TIMEOUT_MS);
    for (const name of names) await stopLogging(process, files, name);
  };
}
