import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { PluginClient } from '../../../../shared/plugins/io/plugin-client.ts';
import { namesIn } from '../../../host/process/io/processes.ts';
import type { VolumePluginClient } from '../../volume/io/volume-plugins.ts';
import { pluginName } from '../names.ts';
import { type CsiPlugin, LOG_DRIVER, type Plugin, VOLUME_DRIVER } from '../types.ts';
import type { ManagerDeps, PluginManager } from './plugin-manager.ts';

type Client = Pick<PluginClient, 'names' | 'call'>;

/** The entry point to managed plugins. The rest of this module is loaded only when a host has or installs a plugin. */
export class ManagedPlugins {
  readonly #directory: string;
  readonly #deps: () => Omit<ManagerDeps, 'directory'>;
  readonly #listeners = new Set<() => void>();
  #loading: Promise<PluginManager> | undefined;
  #loaded: PluginManager | undefined;

  constructor(directory: string, deps: () => Omit<ManagerDeps, 'directory'>) {
    this.#directory = directory;
    this.#deps = deps;
  }

  /** Starts the enabled plugins without waiting for them. Calls to a plugin wait until it accepts connections. */
  async open(): Promise<void> {
    if (namesIn(this.#directory).length > 0) await this.manager();
  }

  async close(isSystemShutdown: boolean): Promise<void> {
    await this.#loaded?.close(isSystemShutdown);
  }

  manager(): Promise<PluginManager> {
    this.#loading ??= this.#load().catch((error: unknown) => {
      this.#loading = undefined;
      throw error;
    });
    return this.#loading;
  }

  list(): readonly Plugin[] {
    return this.#loaded?.list() ?? [];
  }

  /** Returns a plugin by its name, ID or unique ID prefix. Throws `not-found`. */
  get(name: string): Plugin {
    if (this.#loaded === undefined) throw notFound(name);
    return this.#loaded.get(name);
  }

  /** Returns the names of the enabled log plugins. */
  logDrivers(): string[] {
    return this.#enabled(LOG_DRIVER);
  }

  /** Throws `invalid-argument` unless the name refers to an enabled log plugin. */
  checkLogDriver(name: string): void {
    try {
      if (this.#loaded === undefined) throw notFound(name);
      this.#loaded.driver(name, LOG_DRIVER);
    } catch (cause) {
      const message = `error looking up logging plugin ${name}: ${messageOf(cause)}`;
      throw new ShoalError('invalid-argument', message, { cause });
    }
  }

  csiPlugins(): readonly CsiPlugin[] {
    return this.#loaded?.csiPlugins() ?? [];
  }

  /** Calls `listener` after a plugin has started or was disabled. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Returns the full name of a managed volume plugin. Other driver names are returned unchanged. */
  volumeDriverName(text: string): string {
    return this.#volumePlugin(text)?.name ?? text;
  }

  /** Returns a client for the managed volume plugins and for those that `standalone` discovers. */
  volumeClient(standalone: Client): VolumePluginClient {
    // Only the names of managed plugins have a tag or digest.
    const managerOf = (name: string) => (name.includes(':') ? this.#loaded : undefined);
    return {
      names: async () => [...(await standalone.names()), ...this.#enabled(VOLUME_DRIVER)],
      call: (name, method, body, timeoutMs) =>
        managerOf(name)?.callVolumePlugin(name, { method, body, timeoutMs }) ??
        standalone.call(name, method, body, timeoutMs),
      instanceOf: async (name) => managerOf(name)?.driver(name, VOLUME_DRIVER).identity(),
    };
  }

  #volumePlugin(text: string): Plugin | undefined {
    return this.list().find(
      ({ name, config }) =>
        name === pluginName(text) && config.Interface.Types.includes(VOLUME_DRIVER),
    );
  }

  #enabled(type: string): string[] {
    return this.list()
      .filter(({ enabled, config }) => enabled && config.Interface.Types.includes(type))
      .map(({ name }) => name);
  }

  async #load(): Promise<PluginManager> {
    const { PluginManager } = await import('./plugin-manager.ts');
    const notify = () => {
      for (const listener of [...this.#listeners]) listener();
    };
    const manager = new PluginManager(
      { ...this.#deps(), directory: this.#directory },
      { notify, subscribe: (listener) => this.onChange(listener) },
    );
    await manager.open();
    this.#loaded = manager;
    notify();
    return manager;
  }
}

const notFound = (name: string) => new ShoalError('not-found', `plugin "${name}" not found`);
