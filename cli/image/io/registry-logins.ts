import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { StringMap } from '../../../shared/docker/api/common.ts';
import { registryOf } from '../../../shared/docker/login.ts';
import { isTree, type Tree } from '../../../shared/project/compose/reader.ts';
import { readTextFile } from '../../../shared/text/io/text-file.ts';
import { dockerDirectory, writeSettings } from '../../engine/io/contexts.ts';
import { IS_WINDOWS } from '../../files/io/local-system.ts';

type Config = Readonly<{
  auths?: Readonly<Record<string, Readonly<Record<string, string>>>>;
  credsStore?: string;
  credHelpers?: Readonly<Record<string, string>>;
}>;

/**
 * Loads the credentials that `docker login` stored. The returned function gives the `X-Registry-Auth` header for the
 * registry of an image, or undefined if there are no credentials. `stored` has the logins from a stack's values, which
 * come second. Without `usesLocal`, only they apply.
 */
export async function registryLogins(
  stored: StringMap = {},
  usesLocal = true,
): Promise<(image: string) => Promise<string | undefined>> {
  const config = usesLocal ? await dockerConfig() : {};
  return async (image) => {
    const registry = registryOf(image);
    const login = (await loginFor(config, registry)) ?? new Map(storedLogins(stored)).get(registry);
    return login && encoded(login);
  };
}

/**
 * Returns the `X-Registry-Config` header of a build, or undefined if there are no credentials. As in `docker build`, it
 * has the credentials for all registries, because only the daemon resolves the base images of a Dockerfile.
 */
export async function buildLogins(stored: StringMap = {}): Promise<string | undefined> {
  const config = await dockerConfig();
  const logins = storedLogins(stored);
  for (const registry of Object.keys({ ...config.auths, ...config.credHelpers })) {
    const login = await loginFor(config, registry);
    if (login !== undefined) logins.push([registry, login]);
  }
  return logins.length === 0 ? undefined : encoded(Object.fromEntries(logins));
}

/** Returns the credentials for a registry from `docker login`, or undefined if there are none. */
export async function localLogin(registry: string): Promise<object | undefined> {
  return loginFor(await dockerConfig(), registry);
}

/** Returns the registries for which `docker login` can have credentials, without running a credential helper. */
export async function localRegistries(): Promise<string[]> {
  const { auths, credHelpers } = await dockerConfig();
  return Object.keys({ ...auths, ...credHelpers });
}

function storedLogins(stored: StringMap): [string, object][] {
  return Object.entries(stored).map(([registry, text]) => [
    registry,
    objectIn(text, `the stored login for ${registry} is not valid JSON`),
  ]);
}

/** Stores credentials where `docker login` does. Returns the file's path if no credential helper has taken the password. */
export async function storeLogin(
  registry: string,
  Username: string,
  Secret: string,
): Promise<string | undefined> {
  const config = await dockerConfig();
  const helper = helperFor(config, registry);
  if (helper)
    await runHelper(helper, 'store', JSON.stringify({ ServerURL: registry, Username, Secret }));
  const entry = helper ? {} : { auth: Buffer.from(`${Username}:${Secret}`).toString('base64') };
  await writeConfig({ ...config, auths: { ...config.auths, [registry]: entry } });
  return helper ? undefined : configPath();
}

/** Removes stored credentials, and reports whether there were any. */
export async function removeLogin(registry: string): Promise<boolean> {
  const config = await dockerConfig();
  const helper = helperFor(config, registry);
  const isInHelper = helper && (await readFromHelper(helper, registry)) !== undefined;
  if (isInHelper) await runHelper(helper, 'erase', registry);
  const { [registry]: entry, ...auths } = config.auths ?? {};
  if (entry !== undefined) await writeConfig({ ...config, auths });
  return entry !== undefined || isInHelper === true;
}

const configPath = (): string => join(dockerDirectory(), 'config.json');

const helperFor = ({ credsStore, credHelpers }: Config, registry: string): string | undefined =>
  credHelpers?.[registry] || credsStore;

const writeConfig = (config: Config): Promise<void> =>
  writeSettings(configPath(), `${JSON.stringify(config, undefined, '\t')}\n`);

async function dockerConfig(): Promise<Config> {
  const path = configPath();
  const text = existsSync(path) ? (await readTextFile(path)).text : '{}';
  return objectIn(text, `${path} is not valid JSON`);
}

async function loginFor(config: Config, registry: string): Promise<object | undefined> {
  const helper = helperFor(config, registry);
  const login = helper ? await readFromHelper(helper, registry) : config.auths?.[registry];
  return login && { ...login, serveraddress: registry };
}

/** Encodes credentials for an HTTP header. */
export const encoded = (value: object): string =>
  Buffer.from(JSON.stringify(value)).toString('base64url');

/**
 * Parses a JSON object. Throws `errorMessage` instead of the parser's error, which could quote a password from the
 * input.
 */
function objectIn(text: string, errorMessage: string): Tree {
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch {
    throw new Error(errorMessage);
  }
  return isTree(parsed) ? parsed : {};
}

const HELPER_TIMEOUT_MS = 30_000;

/** Returns the credentials that a helper has. The helper fails if it has none, and the result is then undefined. */
async function readFromHelper(
  name: string,
  registry: string,
): Promise<Readonly<Record<string, string>> | undefined> {
  const output = await runHelper(name, 'get', registry).catch(() => undefined);
  if (output === undefined) return undefined;
  const answer = objectIn(output, `docker-credential-${name} returned invalid JSON`);
  const { Username = '', Secret = '' } = answer as Record<string, string>;
  return Username === '<token>'
    ? { identitytoken: Secret }
    : { username: Username, password: Secret };
}

/** Runs `docker-credential-NAME ACTION` with `input` on stdin, and returns its output. */
function runHelper(
  name: string,
  action: 'get' | 'store' | 'erase',
  input: string,
): Promise<string> {
  return new Promise((resolve, reject) => {
    const program = `docker-credential-${name}`;
    // Some helpers for Windows are batch files, which only a shell can run. The shell must not interpret the name.
    const shell = IS_WINDOWS && /^[\w.-]+$/.test(name);
    const [file, args] = shell ? [`${program} ${action}`, []] : [program, [action]];
    const child = execFile(file, args, { shell, timeout: HELPER_TIMEOUT_MS }, (error, stdout) => {
      if (error)
        reject(new Error(`${program} ${action} failed: ${stdout.trim() || error.message}`));
      else resolve(stdout);
    });
    child.stdin?.on('error', () => undefined); // The execFile callback handles an early exit.
    child.stdin?.end(input);
  });
}
