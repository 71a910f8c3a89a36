import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import { type Browser, chromium } from 'playwright-core';

const NAMES = ['chromium', 'chromium-browser', 'google-chrome'];
/** Timeout for a broken test. A busy machine can exceed Playwright's default of 30 s. */
export const BROWSER_WITHIN_MS = 100_000;

/** Launches the installed Chromium in headless mode, with its background network traffic disabled. */
export function openBrowser(flags: readonly string[] = []): Promise<Browser> {
  const args = [
    '--disable-quic',
    '--disable-background-networking',
    '--disable-component-update',
    '--disable-sync',
    ...flags,
  ];
  return chromium.launch({ executablePath: found(), args, timeout: BROWSER_WITHIN_MS });
}

function found(): string {
  const folders = (process.env.PATH ?? '').split(delimiter);
  const path = folders.flatMap((folder) => NAMES.map((name) => join(folder, name))).find(isProgram);
  if (path === undefined) throw new Error('no Chromium is on PATH: run deploy/setup.sh --test');
  return path;
}

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false; // The caller tries the next directory in PATH.
  }
}
