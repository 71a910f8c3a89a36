import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import { isObject } from '../../../../shared/codec.ts';
import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import { textOf } from '../../../../shared/json-fields.ts';
import type { VolumeOptions } from '../../../../shared/model/volume/volume-options.ts';
import type { PluginClient } from '../../../../shared/plugins/io/plugin-client.ts';

/** The same timeout as Docker's. Some plugins have to provision a disk first. */
const LONG_TIMEOUT_MS = 120_000;
/** Timeout for lookups, so that one hung plugin does not block volume listings. */
const SHORT_TIMEOUT_MS = 5_000;
const DRIVER = 'VolumeDriver';

/** A volume as reported by its plugin. */
export type PluginVolume = Readonly<{ driver: string; name: string; createdAtMs: number }>;

export type PluginVolumeList = Readonly<{
  volumes: readonly PluginVolume[];
  /** One message for each plugin that failed to respond. */
  warnings: readonly string[];
}>;

/**
 * Manages volumes through Docker's volume plugin protocol. Each volume is mounted once and shared by all containers on
 * this host. `directory` is on a tmpfs and contains a marker file for each volume that a plugin has mounted for this
 * host.
 */
export class VolumePlugins {
  readonly #client: Pick<PluginClient, 'names' | 'call'>;
  readonly #directory: string;
  /** Caches whether each plugin is a volume driver. A plugin that did not respond is queried again. */
  readonly #kinds = new Map<string, boolean>();

  constructor(client: Pick<PluginClient, 'names' | 'call'>, directory: string) {
    this.#client = client;
    this.#directory = directory;
  }

  /** Returns the names of the plugins that implement the volume driver API. */
  async drivers(): Promise<readonly string[]> {
    const names = await this.#client.names();
    for (const name of this.#kinds.keys()) if (!names.includes(name)) this.#kinds.delete(name);
    const isDriver = await Promise.all(
      names.map((name) => this.#isDriver(name).catch(() => false)),
    );
    return names.filter((_, index) => isDriver[index]);
  }

  async create(driver: string, name: string, options: VolumeOptions): Promise<void> {
    let isDriver: boolean;
    try {
      isDriver = await this.#isDriver(driver);
    } catch (error) {
      throw withErrorPrefix(`create ${name}: error looking up volume plugin ${driver}`, error);
    }
    if (!isDriver) {
      const why = `create ${name}: plugin ${driver} does not implement ${DRIVER}`;
      throw new ShoalError('invalid-argument', why);
    }
    await this.#call(driver, 'Create', { Name: name, Opts: options }, LONG_TIMEOUT_MS);
  }

  async remove(driver: string, name: string): Promise<void> {
    await this.#call(driver, 'Remove', { Name: name }, LONG_TIMEOUT_MS);
  }

  /** Mounts a volume and returns the path of its files. */
  async mount(driver: string, name: string): Promise<string> {
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    // Write the volume's marker file before calling the plugin. Without the file, a crash would leave the volume
    // mounted in the plugin with no Unmount call to follow.
    await writeFile(this.#markerPath(name), driver);
    try {
      const { Mountpoint: path } = await this.#call(
        driver,
        'Mount',
        mountRequestBody(name),
        LONG_TIMEOUT_MS,
      );
      if (typeof path === 'string' && isAbsolute(path)) return path;
      const why = `plugin "${driver}" mounted volume ${name} but returned no mount point`;
      throw new ShoalError('failed-precondition', why);
    } catch (error) {
      // The plugin rejected the mount, so there is nothing to undo.
      if (isShoalError(error, 'failed-precondition')) await this.#forget(name);
      throw error;
    }
  }

  async unmount(driver: string, name: string): Promise<void> {
    await this.#call(driver, 'Unmount', mountRequestBody(name), LONG_TIMEOUT_MS);
    await this.#forget(name);
  }

  /** Returns the volumes that plugins have mounted for this host. */
  async mounted(): Promise<readonly string[]> {
    return readdir(this.#directory).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return [];
      throw error;
    });
  }

  /** Lists the volumes of all plugins, including those that were not created through this host. */
  async list(): Promise<PluginVolumeList> {
    const warnings: string[] = [];
    const lists = await Promise.all(
      (await this.#client.names()).map(async (driver) => {
        try {
          if (!(await this.#isDriver(driver))) return [];
          const { Volumes: found } = await this.#call(driver, 'List', {}, SHORT_TIMEOUT_MS);
          return Array.isArray(found) ? found.flatMap((one) => volumeOf(driver, one)) : [];
        } catch (error) {
          warnings.push(`list ${driver}: ${messageOf(error)}`);
          return [];
        }
      }),
    );
    return { volumes: lists.flat(), warnings };
  }

  /** Returns the volume with this name from any plugin. */
  async find(name: string): Promise<PluginVolume | undefined> {
    const found = await Promise.all(
      (await this.drivers()).map(async (driver) => {
        try {
          const { Volume: one } = await this.#call(driver, 'Get', { Name: name }, SHORT_TIMEOUT_MS);
          return volumeOf(driver, one);
        } catch {
          return []; // The volume plugin protocol reports a missing volume as a generic error.
        }
      }),
    );
    return found.flat()[0];
  }

  async #isDriver(name: string): Promise<boolean> {
    const known = this.#kinds.get(name);
    if (known !== undefined) return known;
    const { Implements: kinds } = await this.#client.call(
      name,
      'Plugin.Activate',
      {},
      SHORT_TIMEOUT_MS,
    );
    const is = Array.isArray(kinds) && kinds.includes(DRIVER);
    this.#kinds.set(name, is);
    return is;
  }

  #call(driver: string, method: string, body: Record<string, unknown>, withinMs: number) {
    return this.#client.call(driver, `${DRIVER}.${method}`, body, withinMs);
  }

  #markerPath(name: string): string {
    return join(this.#directory, name);
  }

  async #forget(name: string): Promise<void> {
    await rm(this.#markerPath(name), { force: true });
  }
}

/**
 * Returns the body of a Mount or Unmount request. The ID is stable across daemon restarts, because plugins can track
 * mounts by ID.
 */
function mountRequestBody(name: string) {
  return { Name: name, ID: `shoald-${name}` };
}

function volumeOf(driver: string, value: unknown): PluginVolume[] {
  if (!isObject(value) || textOf(value.Name) === '') return [];
  const createdAtMs = Date.parse(textOf(value.CreatedAt)) || 0;
  return [{ driver, name: textOf(value.Name), createdAtMs }];
}

function withErrorPrefix(what: string, error: unknown): unknown {
  if (!isShoalError(error)) return error;
  return new ShoalError(error.code, `${what}: ${error.message}`, { cause: error });
}
