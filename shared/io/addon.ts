import { join } from 'node:path';
import { LIB_DIRECTORY } from './lib-directory.ts';

/** Loads one of Shoal's C addons and returns its exports. Throws if the addon is missing or cannot be loaded. */
export function loadAddon<Exports>(name: string): Exports {
  const addon = { exports: {} };
  process.dlopen(addon, join(LIB_DIRECTORY, `${name}.node`));
  return addon.exports as Exports;
}

/** Like `loadAddon`, but returns no exports if the addon cannot be loaded, for example because it was not built. */
export function loadOptionalAddon<Exports>(name: string): Partial<Exports> {
  try {
    return loadAddon<Exports>(name);
  } catch {
    return {};
  }
}
