import { isAbsolute } from 'node:path';
import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import { newHexId } from '../../../../shared/ids.ts';
import { asString, isObject } from '../../../../shared/json/fields.ts';
import type { VolumeOptions } from '../../../../shared/model/volume/volume-options.ts';
import { type PluginClient, PluginRejection } from '../../../../shared/plugins/io/plugin-client.ts';
import type { Random } from '../../../../shared/random.ts';
import { isDeadFuseMount, mountKindAt } from '../../../host/disk/io/mount-probe.ts';
import { type PluginMountRecord, PluginMountRecords } from './plugin-mount-records.ts';

/** The same timeout as Docker's. Some plugins have to provision a disk first. */
const LONG_TIMEOUT_MS = 120_000;
/** Timeout for lookups, so that one hung plugin does not block volume listings. */
const SHORT_TIMEOUT_MS = 5_000;
const DRIVER = 'VolumeDriver';

/** A volume as reported by its plugin. */
export type PluginVolume = Readonly<{
  driver: string;
  name: string;
  createdAtMs: number;
  isGlobal: boolean;
}>;

export type VolumePluginClient = Pick<PluginClient, 'names' | 'call'> &
  Readonly<{
    /** Returns a value that identifies the current process of a managed plugin, or undefined for another plugin. */
    instanceOf?: (name: string) => Promise<string | undefined>;
  }>;

export type PluginVolumeList = Readonly<{
  volumes: readonly PluginVolume[];
  /** The plugins that have listed their volumes. */
  drivers: readonly string[];
  /** One message for each plugin that failed to respond. */
  warnings: readonly string[];
}>;

/**
 * Manages volumes through Docker's volume plugin protocol. Each volume is mounted once and shared by all containers on
 * this host. `directory` must be on a tmpfs.
 */
export class VolumePlugins {
  readonly #client: VolumePluginClient;
  readonly #records: PluginMountRecords;
  readonly #random: Random;
  /** Caches whether each plugin is a volume driver. A plugin that did not respond is queried again. */
  readonly #kinds = new Map<string, boolean>();
  /** Caches the scope that each plugin has reported. A managed plugin is queried again after a restart. */
  readonly #scopes = new Map<
    string,
    Readonly<{ instance: string | undefined; isGlobal: boolean }>
  >();

  constructor(client: VolumePluginClient, directory: string, random: Random) {
    this.#client = client;
    this.#records = new PluginMountRecords(directory);
    this.#random = random;
  }

  /** Returns the names of the plugins that implement the volume driver API. */
  async drivers(): Promise<readonly string[]> {
    const names = await this.#client.names();
    for (const cache of [this.#kinds, this.#scopes])
      for (const name of cache.keys()) if (!names.includes(name)) cache.delete(name);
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

  /** Reports whether a plugin's volumes are the same on every host. As in Docker, an error means that they are not. */
  async isGlobal(driver: string): Promise<boolean> {
    try {
      const instance = await this.#client.instanceOf?.(driver);
      const known = this.#scopes.get(driver);
      if (known !== undefined && known.instance === instance) return known.isGlobal;
      const { Capabilities: found } = await this.#call(
        driver,
        'Capabilities',
        {},
        SHORT_TIMEOUT_MS,
      );
      const isGlobal = isObject(found) && asString(found.Scope).toLowerCase() === 'global';
      this.#scopes.set(driver, { instance, isGlobal });
      return isGlobal;
    } catch {
      return false; // The call is optional.
    }
  }

  /** Mounts a volume, unless it still has a working mount, and returns the path of its files. */
  async mount(driver: string, name: string): Promise<string> {
    const earlier = await this.#records.get(name);
    if (earlier?.driver === driver) {
      if (earlier.path !== undefined && (await isUsable(earlier, earlier.path)))
        return earlier.path;
      await this.unmount(name).catch((error: unknown) => {
        if (!(error instanceof PluginRejection)) throw error;
      });
    }
    // Each call has a new ID, because a plugin that saves its IDs rejects one that it had before a power loss.
    const id = newHexId(this.#random);
    const record = { driver, id, instance: await this.#client.instanceOf?.(driver) };
    // Write the record first. Otherwise, a crash would leave the volume mounted with no Unmount call to follow.
    await this.#records.set(name, record);
    const { Mountpoint: path } = await this.#call(
      driver,
      'Mount',
      { Name: name, ID: id },
      LONG_TIMEOUT_MS,
    ).catch(async (error: unknown) => {
      if (!canHaveSucceeded(error)) await this.#records.delete(name);
      throw error;
    });
    if (typeof path !== 'string' || !isAbsolute(path)) {
      const why = `plugin "${driver}" mounted volume ${name} but returned no mount point`;
      throw new ShoalError('failed-precondition', why);
    }
    await this.#records.set(name, { ...record, path, kind: await mountKindAt(path) });
    return path;
  }

  /**
   * Ends a volume's mount, if it has one. Plugins such as sshfs count the calls, and after one `Unmount` too many they
   * return an empty directory from `Mount`. The call is therefore repeated only if the plugin did not respond, and is
   * omitted if the mount has ended with the plugin's previous process.
   */
  async unmount(name: string): Promise<void> {
    const record = await this.#records.get(name);
    if (record === undefined) return;
    try {
      if (await this.#hasEnded(record)) return await this.#records.delete(name);
      await this.#records.set(name, { ...record, isEnding: true });
      await this.#call(record.driver, 'Unmount', { Name: name, ID: record.id }, LONG_TIMEOUT_MS);
    } catch (error) {
      if (error instanceof PluginRejection) await this.#records.delete(name);
      throw error;
    }
    await this.#records.delete(name);
  }

  /** Returns the volumes that plugins have mounted for this host. */
  mounted(): Promise<readonly string[]> {
    return this.#records.names();
  }

  /** Lists the volumes of all plugins, including those that were not created through this host. */
  async list(): Promise<PluginVolumeList> {
    const drivers: string[] = [];
    const warnings: string[] = [];
    const lists = await Promise.all(
      (await this.#client.names()).map(async (driver) => {
        try {
          if (!(await this.#isDriver(driver))) return [];
          const { Volumes: found } = await this.#call(driver, 'List', {}, SHORT_TIMEOUT_MS);
          drivers.push(driver);
          return await this.#volumesOf(driver, Array.isArray(found) ? found : []);
        } catch (error) {
          warnings.push(`list ${driver}: ${messageOf(error)}`);
          return [];
        }
      }),
    );
    return { volumes: lists.flat(), drivers, warnings };
  }

  /** Returns the plugin's error if it does not have the volume. A plugin that does not respond can still have it. */
  async whyMissing(driver: string, name: string): Promise<string | undefined> {
    try {
      await this.#call(driver, 'Get', { Name: name }, SHORT_TIMEOUT_MS);
      return undefined;
    } catch (error) {
      return error instanceof PluginRejection ? error.message : undefined;
    }
  }

  /** Returns the volume with this name from any plugin. */
  async find(name: string): Promise<PluginVolume | undefined> {
    const found = await Promise.all(
      (await this.drivers()).map(async (driver) => {
        try {
          const { Volume: one } = await this.#call(driver, 'Get', { Name: name }, SHORT_TIMEOUT_MS);
          return await this.#volumesOf(driver, [one]);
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

  async #volumesOf(driver: string, values: readonly unknown[]): Promise<PluginVolume[]> {
    const named = values.filter(isObject).filter(({ Name }) => asString(Name) !== '');
    const isGlobal = named.length > 0 && (await this.isGlobal(driver));
    return named.map(({ Name, CreatedAt }) => ({
      driver,
      name: asString(Name),
      createdAtMs: Date.parse(asString(CreatedAt)) || 0,
      isGlobal,
    }));
  }

  /** Reports whether a mount has ended with the plugin's previous process, and the new process has not restored it. */
  async #hasEnded({ driver, instance, path, kind }: PluginMountRecord): Promise<boolean> {
    if (instance === undefined || instance === (await this.#client.instanceOf?.(driver)))
      return false;
    return path === undefined || (kind === 'fuse' && (await mountKindAt(path)) !== kind);
  }
}

async function isUsable({ kind, isEnding }: PluginMountRecord, path: string): Promise<boolean> {
  return !isEnding && (await mountKindAt(path)) === kind && !(await isDeadFuseMount(path));
}

/** Reports whether a plugin can have executed a call that failed. */
function canHaveSucceeded(error: unknown): boolean {
  if (!isShoalError(error, 'unavailable') || error.cause === undefined) return false;
  return (error.cause as NodeJS.ErrnoException).syscall !== 'connect';
}

function withErrorPrefix(what: string, error: unknown): unknown {
  if (!isShoalError(error)) return error;
  return new ShoalError(error.code, `${what}: ${error.message}`, { cause: error });
}
