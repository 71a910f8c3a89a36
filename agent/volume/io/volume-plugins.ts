import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import { isObject } from '../../../shared/codec.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import { textOf } from '../../../shared/json-fields.ts';
import type { VolumeOptions } from '../../../shared/model/volume-options.ts';
import type { PluginClient } from '../../../shared/plugins/io/plugin-client.ts';

/** As long as Docker waits: some make a disk first. */
const LONG_MS = 120_000;
/** Whoever lists volumes is not to wait for one plugin that hangs. */
const SHORT_MS = 5_000;
const DRIVER = 'VolumeDriver';

/** A volume as its plugin knows it. */
export type PluginVolume = Readonly<{ driver: string; name: string; createdAtMs: number }>;

export type PluginVolumeList = Readonly<{
  volumes: readonly PluginVolume[];
  /** Plugins that did not answer, and why. */
  warnings: readonly string[];
}>;

/**
 * Volumes of other drivers than `local`, by Docker's plugin protocol. Each is mounted once for all containers of this host
 * that use it. `folder` is on a tmpfs: a file there says that a plugin has mounted a volume for us.
 */
export class VolumePlugins {
  readonly #client: Pick<PluginClient, 'names' | 'call'>;
  readonly #folder: string;
  /** Whether a plugin is one for volumes; those that did not say are asked again. */
  readonly #kinds = new Map<string, boolean>();

  constructor(client: Pick<PluginClient, 'names' | 'call'>, folder: string) {
    this.#client = client;
    this.#folder = folder;
  }

  /** Those that say that they are for volumes. */
  async drivers(): Promise<readonly string[]> {
    const names = await this.#client.names();
    for (const name of this.#kinds.keys()) if (!names.includes(name)) this.#kinds.delete(name);
    const are = await Promise.all(names.map((name) => this.#isDriver(name).catch(() => false)));
    return names.filter((_, index) => are[index]);
  }

  async create(driver: string, name: string, options: VolumeOptions): Promise<void> {
    let isDriver: boolean;
    try {
      isDriver = await this.#isDriver(driver);
    } catch (error) {
      throw worded(`create ${name}: error looking up volume plugin ${driver}`, error);
    }
    if (!isDriver) {
      const why = `create ${name}: plugin ${driver} does not implement ${DRIVER}`;
      throw new ShoalError('invalid-argument', why);
    }
    await this.#call(driver, 'Create', { Name: name, Opts: options }, LONG_MS);
  }

  async remove(driver: string, name: string): Promise<void> {
    await this.#call(driver, 'Remove', { Name: name }, LONG_MS);
  }

  /** Where its files are now. */
  async mount(driver: string, name: string): Promise<string> {
    await mkdir(this.#folder, { recursive: true, mode: 0o700 });
    // First: a plugin that is not told of the end would keep it mounted.
    await writeFile(this.#mark(name), driver);
    try {
      const { Mountpoint: path } = await this.#call(driver, 'Mount', ticket(name), LONG_MS);
      if (typeof path === 'string' && isAbsolute(path)) return path;
      const why = `plugin "${driver}" mounted volume ${name} without saying where`;
      throw new ShoalError('failed-precondition', why);
    } catch (error) {
      // It said no: there is nothing to undo.
      if (isShoalError(error, 'failed-precondition')) await this.#forget(name);
      throw error;
    }
  }

  async unmount(driver: string, name: string): Promise<void> {
    await this.#call(driver, 'Unmount', ticket(name), LONG_MS);
    await this.#forget(name);
  }

  /** Volumes that plugins have mounted for this host. */
  async mounted(): Promise<readonly string[]> {
    return readdir(this.#folder).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return [];
      throw error;
    });
  }

  /** Of all plugins, also those that somebody else made. */
  async list(): Promise<PluginVolumeList> {
    const warnings: string[] = [];
    const lists = await Promise.all(
      (await this.#client.names()).map(async (driver) => {
        try {
          if (!(await this.#isDriver(driver))) return [];
          const { Volumes: found } = await this.#call(driver, 'List', {}, SHORT_MS);
          return Array.isArray(found) ? found.flatMap((one) => volumeOf(driver, one)) : [];
        } catch (error) {
          warnings.push(`list ${driver}: ${messageOf(error)}`);
          return [];
        }
      }),
    );
    return { volumes: lists.flat(), warnings };
  }

  /** The one that some plugin has by this name. */
  async find(name: string): Promise<PluginVolume | undefined> {
    const found = await Promise.all(
      (await this.drivers()).map(async (driver) => {
        try {
          const { Volume: one } = await this.#call(driver, 'Get', { Name: name }, SHORT_MS);
          return volumeOf(driver, one);
        } catch {
          return []; // it has none: the protocol knows no other answer
        }
      }),
    );
    return found.flat()[0];
  }

  async #isDriver(name: string): Promise<boolean> {
    const known = this.#kinds.get(name);
    if (known !== undefined) return known;
    const { Implements: kinds } = await this.#client.call(name, 'Plugin.Activate', {}, SHORT_MS);
    const is = Array.isArray(kinds) && kinds.includes(DRIVER);
    this.#kinds.set(name, is);
    return is;
  }

  #call(driver: string, method: string, body: Record<string, unknown>, withinMs: number) {
    return this.#client.call(driver, `${DRIVER}.${method}`, body, withinMs);
  }

  #mark(name: string): string {
    return join(this.#folder, name);
  }

  async #forget(name: string): Promise<void> {
    await rm(this.#mark(name), { force: true });
  }
}

/** The same at each start of this process: a plugin may count who has mounted what. */
function ticket(name: string) {
  return { Name: name, ID: `shoald-${name}` };
}

function volumeOf(driver: string, value: unknown): PluginVolume[] {
  if (!isObject(value) || textOf(value.Name) === '') return [];
  const createdAtMs = Date.parse(textOf(value.CreatedAt)) || 0;
  return [{ driver, name: textOf(value.Name), createdAtMs }];
}

function worded(what: string, error: unknown): unknown {
  if (!isShoalError(error)) return error;
  return new ShoalError(error.code, `${what}: ${error.message}`, { cause: error });
}
