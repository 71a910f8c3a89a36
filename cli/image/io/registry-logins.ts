import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isTree, type Tree } from '../../../shared/compose/reader.ts';
import { dockerDirectory } from '../../engine/io/contexts.ts';
import { registryOf } from '../../engine/registry-login.ts';
import { inputFile } from '../../files/io/input-file.ts';
import { IS_WINDOWS } from '../../files/io/local-system.ts';

type Config = Readonly<{
  auths?: Readonly<Record<string, Readonly<Record<string, string>>>>;
  credsStore?: string;
  credHelpers?: Readonly<Record<string, string>>;
}>;

/**
 * Loads the credentials that `docker login` stored. The returned function gives the `X-Registry-Auth` header for the
 * registry of an image, or undefined if there are no credentials.
 */
export async function registryLogins(): Promise<(image: string) => Promise<string | undefined>> {
  const config = await dockerConfig();
  return async (image) => {
    const login = await loginFor(config, registryOf(image));
    return login && encoded(login);
  };
}

/**
 * Returns the `X-Registry-Config` header of a build, or undefined if there are no credentials. As in `docker build`, it
 * has the credentials for all registries, because only the daemon resolves the base images of a Dockerfile.
 */
export async function buildLogins(): Promise<string | undefined> {
  const config = await dockerConfig();
  const logins: [string, object][] = [];
  for (const registry of Object.keys({ ...config.auths, ...config.credHelpers })) {
    const login = await loginFor(config, registry);
    if (login !== undefined) logins.push([registry, login]);
  }
  return logins.length === 0 ? undefined : encoded(Object.fromEntries(logins));
}

async function dockerConfig(): Promise<Config> {
  const path = join(dockerDirectory(), 'config.json');
  const text = existsSync(path) ? (await inputFile(path)).text : '{}';
  return objectIn(text, `${path} is not valid JSON`);
}

async function loginFor(
  { auths, credsStore, credHelpers }: Config,
  registry: string,
): Promise<object | undefined> {
  const helper = credHelpers?.[registry] || credsStore;
  const login = helper ? await runCredentialHelper(helper, registry) : auths?.[registry];
  return login && { ...login, serveraddress: registry };
}

const encoded = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');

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

/**
 * Runs `docker-credential-NAME get`, which reads a registry name from stdin and prints JSON. The helper fails if it has
 * no credentials, and the result is then undefined.
 */
function runCredentialHelper(
  name: string,
  registry: string,
): Promise<Readonly<Record<string, string>> | undefined> {
  return new Promise((resolve, reject) => {
    const program = `docker-credential-${name}`;
    // Some helpers for Windows are batch files, which only a shell can run. The shell must not interpret the name.
    const shell = IS_WINDOWS && /^[\w.-]+$/.test(name);
    const [file, args] = shell ? [`${program} get`, []] : [program, ['get']];
    const child = execFile(file, args, { shell, timeout: HELPER_TIMEOUT_MS }, (error, stdout) => {
      if (error) {
        resolve(undefined);
        return;
      }
      try {
        const answer = objectIn(stdout, `${program} returned invalid JSON`);
        const { Username = '', Secret = '' } = answer as Record<string, string>;
        resolve(
          Username === '<token>'
            ? { identitytoken: Secret }
            : { username: Username, password: Secret },
        );
      } catch (wrong) {
        reject(wrong);
      }
    });
    child.stdin?.on('error', () => undefined); // The execFile callback handles an early exit.
    child.stdin?.end(registry);
  });
}
