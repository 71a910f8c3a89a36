import { familiarName, qualifyReference, withTag } from '../../../shared/docker/reference.ts';
import type { PluginConfig } from './types.ts';

/** Returns the name under which a plugin is stored, such as `vieux/sshfs:latest` for `docker.io/vieux/sshfs`. */
export function pluginName(text: string): string {
  return familiarName(qualifyReference(withTag(text)));
}

/** Returns a plugin's environment variables as `NAME=VALUE`. A variable without a value is omitted. */
export function environmentOf({ Env }: PluginConfig): string[] {
  return (Env ?? []).flatMap(({ Name, Value }) => (Value === null ? [] : [`${Name}=${Value}`]));
}
