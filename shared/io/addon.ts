import { join } from 'node:path';
import { messageOf, ShoalError } from '../errors.ts';
import { LIB_DIRECTORY } from './lib-directory.ts';

let loaded: unknown;

/** Returns the exports of the C addon in `native/addon`. Throws `failed-precondition` if the addon cannot be loaded. */
export function loadAddon<Exports>(): Exports {
  loaded ??= open();
  return loaded as Exports;
}

function open(): object {
  const addon = { exports: {} };
  try {
    process.dlopen(addon, join(LIB_DIRECTORY, 'shoal-native.node'));
  } catch (cause) {
    const message = `${messageOf(cause)}: run "shoal node setup", or native/build.sh in a checkout`;
    throw new ShoalError('failed-precondition', message, { cause });
  }
  return addon.exports;
}
