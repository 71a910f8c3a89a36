import { ShoalError } from '../../../shared/errors.ts';
import { isObject } from '../../../shared/json/fields.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import type { PluginConfig, Privilege } from './types.ts';

/** Returns the privileges that a plugin needs, in Docker's order and wording. */
export function privilegesOf(config: PluginConfig): Privilege[] {
  const { Network, Linux, Mounts } = config;
  const all: Privilege[] = [];
  const add = (Name: string, Description: string, ...Value: string[]) =>
    all.push({ Name, Description, Value });
  if (!['', 'null', 'bridge'].includes(Network.Type)) {
    add('network', 'permissions to access a network', Network.Type);
  }
  if (config.IpcHost) add('host ipc namespace', 'allow access to host ipc namespace', 'true');
  if (config.PidHost) add('host pid namespace', 'allow access to host pid namespace', 'true');
  for (const { Source } of Mounts ?? []) {
    if (Source !== null) add('mount', 'host path to mount', Source);
  }
  for (const { Path } of Linux.Devices ?? []) {
    if (Path !== null) add('device', 'host device to access', Path);
  }
  if (Linux.AllowAllDevices) add('allow-all-devices', "allow 'rwm' access to all devices", 'true');
  const capabilities = Linux.Capabilities ?? [];
  if (capabilities.length > 0) {
    all.push({
      Name: 'capabilities',
      Description: 'list of additional capabilities required',
      Value: capabilities,
    });
  }
  return all;
}

/** Throws `invalid-argument` unless `granted` has exactly the privileges that the plugin needs, in any order. */
export function checkPrivileges(config: PluginConfig, granted: unknown): void {
  const list = granted ?? [];
  if (Array.isArray(list) && sameValue(keysOf(list), keysOf(privilegesOf(config)))) return;
  throw new ShoalError('invalid-argument', 'incorrect privileges');
}

function keysOf(privileges: readonly unknown[]): string[] {
  return privileges
    .map((each) => {
      const entries = Object.entries(isObject(each) ? each : {});
      const fields = new Map(entries.map(([key, value]) => [key.toLowerCase(), value]));
      const values = fields.get('value');
      const sorted = Array.isArray(values) ? values.map((one) => JSON.stringify(one)).sort() : [];
      return JSON.stringify([fields.get('name'), sorted]);
    })
    .sort();
}
