import { execFileSync } from 'node:child_process';
import { accessSync, constants, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { type Browser, type BrowserContext, chromium } from 'playwright-core';
import { routeOf } from '../../shared/dashboard/route.ts';

const NAMES = ['chromium', 'chromium-browser', 'google-chrome'];
/** Timeout for a broken test. A busy machine can exceed Playwright's default of 30 s. */
export const BROWSER_WITHIN_MS = 100_000;

/** Launches Chromium for the dashboard. The test file fails if a page sends a request that the dashboard's allowlist refuses. */
export async function openBrowser(flags: readonly string[] = []): Promise<Browser> {
  return (await launchBrowser(flags)).on('context', watchRequests);
}

/** Launches the installed Chromium in headless mode, with its background network traffic disabled. */
export async function launchBrowser(flags: readonly string[]): Promise<Browser> {
  const args = [
    '--disable-quic',
    '--disable-background-networking',
    '--disable-component-update',
    '--disable-sync',
    ...flags,
  ];
  const directory = mkdtempSync(join(tmpdir(), 'shoal-browser-'));
  const remove = () => rmSync(directory, { recursive: true, force: true });
  try {
    const library = join(directory, 'no-netlink.so');
    execFileSync('cc', [
      '-shared',
      '-fPIC',
      '-o',
      library,
      join(import.meta.dirname, 'no-netlink.c'),
    ]);
    const env = { ...process.env, LD_PRELOAD: library };
    const browser = await chromium.launch({
      executablePath: found(),
      args,
      env,
      timeout: BROWSER_WITHIN_MS,
    });
    return browser.once('disconnected', remove);
  } catch (error) {
    remove();
    throw error;
  }
}

function watchRequests(context: BrowserContext): void {
  context.on('request', (request) => requireAllowed(request.method(), request.url()));
  context.on('page', (page) => page.on('websocket', (one) => requireAllowed('GET', one.url())));
}

/** The API is at the root of a manager's dashboard, and below a random directory in that of `shoal dashboard`. */
function requireAllowed(method: string, url: string): void {
  const [, path] = /^(?:\/[^/]+)??\/(api\/.*)$/.exec(new URL(url).pathname) ?? [];
  const route = path === undefined ? undefined : routeOf(method, path, '');
  // AVA fails a file for an unhandled rejection, and still runs its hooks, which an uncaught exception would prevent.
  if (route?.kind === 'refuse') void Promise.reject(new Error(route.message));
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
