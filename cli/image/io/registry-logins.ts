import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { isTree, type Tree } from '../../../shared/compose/reader.ts';
import { registryOf } from '../../engine/registry-login.ts';
import { inputFile } from '../../files/io/input-file.ts';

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
  const path = `${process.env.DOCKER_CONFIG ?? `${homedir()}/.docker`}/config.json`;
  const text = existsSync(path) ? (await inputFile(path)).text : '{}';
  const config: Config = objectIn(text, `${path} is not valid JSON`);
  const { auths = {}, credsStore, credHelpers = {} } = config;
  return async (image) => {
    const registry = registryOf(image);
    const helper = credHelpers[registry] ?? credsStore;
    const login =
      helper === undefined ? auths[registry] : await runCredentialHelper(helper, registry);
    const addressed = login && { ...login, serveraddress: registry };
    return addressed && Buffer.from(JSON.stringify(addressed)).toString('base64url');
  };
}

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
    const options = { timeout: HELPER_TIMEOUT_MS };
    const child = execFile(`docker-credential-${name}`, ['get'], options, (error, stdout) => {
      if (error) {
        resolve(undefined);
        return;
      }
      try {
        const answer = objectIn(stdout, `docker-credential-${name} returned invalid JSON`);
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
