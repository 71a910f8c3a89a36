import { access, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf, ShoalError } from '../../errors.ts';
import {
  type BufferedResponse,
  fetchText,
  type HttpRoute,
  withDeadline,
} from '../../io/http-request.ts';
import { ifNotFound } from '../../io/if-not-found.ts';
import { systemClock } from '../../io/system.ts';
import { readUserFile } from '../../io/user-paths.ts';
import { asString, isObject, parseJson } from '../../json/fields.ts';
import { PLUGIN_NAME, type PluginAddress, readPluginFile } from '../plugin-file.ts';

const MEDIA_TYPE = 'application/vnd.docker.plugins.v1.2+json';
const MAX_RESPONSE_BYTES = 8 * 1024 * 1024;

export type PluginDirectories = Readonly<{
  /** The directory that contains `NAME.sock` or `NAME/NAME.sock`. */
  sockets: string;
  /** The directories that contain `NAME.spec` or `NAME.json`, in search order. */
  files: readonly string[];
}>;

/** A plugin has received a call and responded with an error. */
export class PluginRejection extends ShoalError {
  constructor(message: string) {
    super('failed-precondition', message);
  }
}

export const DOCKER_PLUGIN_DIRECTORIES: PluginDirectories = {
  sockets: '/run/docker/plugins',
  files: ['/etc/docker/plugins', '/usr/lib/docker/plugins'],
};

/**
 * Discovers and calls plugins on this host with Docker's plugin protocol, which is JSON over HTTP, usually on a Unix
 * socket.
 */
export class PluginClient {
  readonly #directories: PluginDirectories;
  readonly #isSecret: boolean;

  /** With `isSecret`, error messages never quote the body of an invalid response. */
  constructor(directories: PluginDirectories, { isSecret = false } = {}) {
    this.#isSecret = isSecret;
    this.#directories = directories;
  }

  /** Returns the names of all discovered plugins, regardless of their type and of whether they respond. */
  async names(): Promise<readonly string[]> {
    const { sockets, files } = this.#directories;
    const found = new Set<string>();
    for (const entry of await entriesOf(sockets)) {
      if (entry.endsWith('.sock')) found.add(entry.slice(0, -'.sock'.length));
      else if (await exists(join(sockets, entry, `${entry}.sock`))) found.add(entry);
    }
    for (const directory of files) {
      for (const entry of await entriesOf(directory)) {
        const [, name] = /^(.+)\.(?:spec|json)$/.exec(entry) ?? [];
        if (name !== undefined) found.add(name);
      }
    }
    return [...found].filter((name) => PLUGIN_NAME.test(name)).sort();
  }

  /**
   * Calls a plugin method and returns the response. Throws a ShoalError that names the plugin: `not-found`,
   * `unavailable`, or `failed-precondition` with the plugin's own error.
   */
  async call(
    name: string,
    method: string,
    body: Readonly<Record<string, unknown>>,
    timeoutMs: number,
  ): Promise<Record<string, unknown>> {
    const address = await this.#addressOf(name);
    return callPlugin({ name, address, isSecret: this.#isSecret }, method, body, timeoutMs);
  }

  async #addressOf(name: string): Promise<PluginAddress> {
    const { sockets, files } = this.#directories;
    if (PLUGIN_NAME.test(name)) {
      for (const path of [join(sockets, `${name}.sock`), join(sockets, name, `${name}.sock`)]) {
        if (await exists(path)) return { kind: 'unix', path };
      }
      for (const directory of files) {
        for (const path of [join(directory, `${name}.spec`), join(directory, `${name}.json`)]) {
          if (await exists(path)) return readPluginFile(path, await readFile(path, 'utf8'));
        }
      }
    }
    throw new ShoalError('not-found', `plugin "${name}" not found`);
  }
}

/** Calls a method of the plugin at an address. Throws the same errors as `PluginClient.call`. */
export async function callPlugin(
  {
    name,
    address,
    isSecret,
  }: Readonly<{ name: string; address: PluginAddress; isSecret?: boolean }>,
  method: string,
  body: Readonly<Record<string, unknown>>,
  timeoutMs: number,
): Promise<Record<string, unknown>> {
  let response: BufferedResponse;
  try {
    response = await post(address, method, JSON.stringify(body), timeoutMs);
  } catch (error) {
    const message = `plugin "${name}" did not respond to ${method}: ${messageOf(error)}`;
    throw new ShoalError('unavailable', message, { cause: error });
  }
  // Some plugins send an empty body if they have nothing to return.
  const json = parseJson(response.text.trim() || '{}');
  const fields = isObject(json) ? json : undefined;
  const pluginError = asString(fields?.Err);
  if (pluginError !== '' || response.status !== 200 || fields === undefined) {
    const quoted = isSecret ? 'invalid response' : response.text.slice(0, 200).trim();
    const reason = pluginError || `status ${response.status}: ${quoted}`;
    throw new PluginRejection(`${method}: plugin "${name}": ${reason}`);
  }
  return fields;
}

async function post(
  address: PluginAddress,
  method: string,
  body: string,
  timeoutMs: number,
): Promise<BufferedResponse> {
  const request = {
    ...(await routeOf(address)),
    agent: false as const,
    method: 'POST',
    path: `/${method}`,
    headers: {
      host: 'plugin',
      accept: MEDIA_TYPE,
      'content-type': MEDIA_TYPE,
      'content-length': Buffer.byteLength(body),
    },
    body,
  };
  return withDeadline(systemClock, timeoutMs, (signal) =>
    fetchText({ ...request, signal }, MAX_RESPONSE_BYTES),
  );
}

async function routeOf(address: PluginAddress): Promise<HttpRoute> {
  if (address.kind === 'unix') return { socketPath: address.path };
  const { host, port, tls } = address;
  if (tls === undefined) return { host, port };
  const read = async (path: string) => (path === '' ? undefined : readUserFile(path));
  const [ca, cert, key] = await Promise.all([tls.caFile, tls.certFile, tls.keyFile].map(read));
  return {
    host,
    port,
    secure: true,
    tls: {
      ...(ca && { ca }),
      ...(cert && { cert }),
      ...(key && { key }),
      ...(tls.insecureSkipVerify && { rejectUnauthorized: false }),
    },
  };
}

async function entriesOf(directory: string): Promise<string[]> {
  return readdir(directory).catch(ifNotFound([]));
}

function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
