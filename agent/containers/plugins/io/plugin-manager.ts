import { KeyedLock } from '../../../../shared/async/keyed-lock.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { normalizedName, parseReference, withTag } from '../../../../shared/docker/reference.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { newHexId, newId } from '../../../../shared/ids.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Random } from '../../../../shared/random.ts';
import type { FileTool } from '../../../host/file-tool/io/file-tool.ts';
import type { RegistryOptions } from '../../../image/io/registry-host.ts';
import type { ImageTrust } from '../../../image/trust/image-trust.ts';
import type { EventBus } from '../../events/events.ts';
import type { Destination } from '../../log-drivers/io/destination.ts';
import type { ContainerdRuntime } from '../../runtime/runtime.ts';
import type { LogSource } from '../../runtime/types.ts';
import { pluginName } from '../names.ts';
import { checkPrivileges, privilegesOf } from '../privileges.ts';
import { effectiveConfig, stillSettable, withAssignments } from '../settings.ts';
import {
  CSI_NODE,
  type CsiPlugin,
  LOG_DRIVER,
  type Plugin,
  type PluginRecord,
  type Privilege,
  type Pull,
  type Transfer,
  VOLUME_DRIVER,
} from '../types.ts';
import { logFrame } from './log-frames.ts';
import { PluginLogStream } from './log-stream.ts';
import { PluginContent, type Version } from './plugin-content.ts';
import { abandonedLogs, callVolumePlugin, csiPluginOf } from './plugin-drivers.ts';
import { PluginFiles } from './plugin-files.ts';
import { PluginProcess, START_TIMEOUT_MS } from './plugin-process.ts';
import { findPlugin, pushPlugin, type RemotePlugin } from './plugin-registry.ts';

export type ManagerDeps = Readonly<{
  /** Directory of the installed plugins, and directory on a tmpfs for their sockets. */
  directory: string;
  runDir: string;
  /** Creates a runtime with its own containerd namespace, so that plugins are not listed as containers. */
  newRuntime: () => ContainerdRuntime;
  /** Returns the drivers of this host's volumes and the log drivers of its running containers. */
  driversInUse: () => Promise<readonly string[]>;
  registries: RegistryOptions;
  trust: Pick<ImageTrust, 'admitPlugin'>;
  tool: FileTool;
  events: Pick<EventBus, 'publish'>;
  /** Aborts when shoald shuts down. */
  signal: AbortSignal;
  clock: Clock;
  random: Random;
  log: Log;
}>;

type Changes = Readonly<{ notify: () => void; subscribe: (listener: () => void) => () => void }>;

/** Installs, runs and removes managed plugins. Operations on one plugin are serialized and never delay another plugin. */
export class PluginManager {
  readonly #deps: ManagerDeps;
  readonly #changes: Changes;
  readonly #files: PluginFiles;
  /** The following maps are keyed by the plugin's name. */
  readonly #plugins = new Map<string, Plugin>();
  readonly #processes = new Map<string, PluginProcess>();
  readonly #locks = new KeyedLock();
  #runtime: Promise<ContainerdRuntime> | undefined;

  constructor(deps: ManagerDeps, changes: Changes) {
    this.#deps = deps;
    this.#changes = changes;
    this.#files = new PluginFiles(deps.directory, deps.runDir);
  }

  /** Loads the installed plugins and starts the enabled ones in the background. */
  async open(): Promise<void> {
    for (const record of await this.#files.load(this.#deps.log)) this.#remember(record);
    for (const plugin of this.list().filter(({ enabled }) => enabled)) {
      const process = this.#newProcess(plugin);
      const endLogs = await abandonedLogs(process, this.#files);
      this.#processes.set(plugin.name, process);
      process.supervise();
      endLogs().catch(this.#logFailure('a log plugin did not confirm the end of a log'));
    }
    if (this.#plugins.size === 0) return;
    this.#openRuntime().catch(this.#logFailure('cannot load the containers of plugins'));
  }

  /** Stops supervising the plugins. They keep running unless the system is shutting down. */
  async close(isSystemShutdown: boolean): Promise<void> {
    for (const process of this.#processes.values()) process.release();
    const runtime = await this.#runtime?.catch(() => undefined); // The failure has been logged.
    await runtime?.close();
    if (isSystemShutdown) await runtime?.stopAll();
  }

  list(): Plugin[] {
    return [...this.#plugins.values()].sort((a, b) => a.name.localeCompare(b.name));
  }

  /** Returns a plugin by its name, ID or unique ID prefix. Throws `not-found`. */
  get(text: string): Plugin {
    const byId = this.list().filter(({ id }) => text !== '' && id.startsWith(text));
    const plugin = this.#plugins.get(pluginName(text)) ?? (byId.length === 1 ? byId[0] : undefined);
    if (plugin !== undefined) return plugin;
    throw byId.length > 1
      ? new ShoalError('invalid-argument', `multiple plugins found for "${text}"`)
      : new ShoalError('not-found', `plugin "${text}" not found`);
  }

  async privileges(remote: string, transfer: Transfer): Promise<Privilege[]> {
    return privilegesOf((await findPlugin(remote, this.#deps.registries, transfer)).config);
  }

  create(text: string, archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    const reference = parseReference(withTag(text));
    if (reference.digest !== undefined) {
      throw new ShoalError('invalid-argument', 'canonical references are not permitted');
    }
    return this.#install(pluginName(text), normalizedName(reference), 'create', (content) =>
      content.importArchive(archive, signal),
    );
  }

  /** Checks a plugin in a registry. Returns a function that downloads and installs it as `name`. */
  async preparePull(name: string, pull: Pull): Promise<() => Promise<void>> {
    this.#checkUnused(name);
    const remote = await this.#approve(name, pull);
    return () =>
      this.#install(name, normalizedName(remote.reference), 'pull', (content) =>
        this.#download(remote, content, pull),
      );
  }

  /** Checks a new version of a disabled plugin. Returns a function that installs it and keeps the plugin's settings. */
  async prepareUpgrade(text: string, pull: Pull): Promise<() => Promise<void>> {
    const checkDisabled = ({ name, enabled }: Plugin) => {
      if (!enabled) return;
      throw conflict(`plugin must be disabled before upgrading: plugin ${name} is enabled`);
    };
    checkDisabled(this.get(text));
    const remote = await this.#approve(this.get(text).name, pull);
    return () =>
      this.#withPlugin(text, async (old) => {
        checkDisabled(old);
        const version = await this.#build(old.id, (content) =>
          this.#download(remote, content, pull),
        );
        const settings = stillSettable(version.config, old.settings);
        await this.#save({
          ...old,
          ...version,
          settings,
          reference: normalizedName(remote.reference),
        });
        await this.#files.removeContent(old.id, old.content);
        this.#publish('pull', old);
      });
  }

  async push(text: string, transfer: Transfer): Promise<void> {
    const plugin = this.get(text);
    const content = this.#content(plugin.id, plugin.content);
    await pushPlugin(plugin, content, this.#deps.registries, transfer);
    this.#publish('push', plugin);
  }

  set(text: string, assignments: readonly string[]): Promise<void> {
    return this.#withPlugin(text, async (plugin) => {
      if (plugin.enabled) {
        throw conflict('cannot set on an active plugin, disable plugin before setting');
      }
      const settings = withAssignments(plugin.config, plugin.settings, assignments);
      await this.#save({ ...plugin, settings });
    });
  }

  /** Starts a plugin. It stays disabled unless it opens its socket in time. A timeout of 0 selects the default. */
  enable(text: string, timeoutMs: number, cancel: AbortSignal): Promise<void> {
    const signal = AbortSignal.any([cancel, this.#deps.signal]);
    return this.#withPlugin(text, async (plugin) => {
      if (plugin.enabled) {
        throw conflict(`plugin already enabled: plugin ${plugin.name} is enabled`);
      }
      await this.#deps.trust.admitPlugin(plugin, signal);
      const process = this.#newProcess(plugin);
      try {
        await process.start(timeoutMs || START_TIMEOUT_MS, signal);
        await this.#save({ ...plugin, enabled: true });
      } catch (error) {
        await process.stop().catch(this.#logFailure('cannot stop a plugin that failed to start'));
        throw error;
      }
      this.#processes.set(plugin.name, process);
      process.supervise();
      this.#publish('enable', plugin);
    });
  }

  disable(text: string, force: boolean): Promise<void> {
    return this.#withPlugin(text, async (plugin) => {
      if (!force) await this.#checkNotInUse(plugin);
      if (!plugin.enabled) {
        throw conflict(`plugin is already disabled: plugin ${plugin.name} found but disabled`);
      }
      await this.#disable(plugin);
      this.#publish('disable', plugin);
    });
  }

  remove(text: string, force: boolean): Promise<void> {
    return this.#withPlugin(text, async (plugin) => {
      if (!force) await this.#checkNotInUse(plugin);
      if (!force && plugin.enabled) throw conflict(`plugin ${plugin.name} is enabled`);
      await this.#disable(plugin);
      await this.#files.forget(plugin.id);
      this.#plugins.delete(plugin.name);
      await this.#files.remove(plugin.id);
      this.#publish('remove', plugin);
    });
  }

  /** Returns the enabled plugin of a type. Throws `not-found`, or `failed-precondition` if it is disabled. */
  driver(text: string, type: string): PluginProcess {
    const plugin = this.#plugins.get(pluginName(text));
    if (!plugin?.config.Interface.Types.includes(type)) {
      throw new ShoalError('not-found', `plugin "${text}" not found`);
    }
    const process = this.#processes.get(plugin.name);
    if (process === undefined) throw conflict(`plugin ${plugin.name} found but disabled`);
    return process;
  }

  async callVolumePlugin(name: string, request: Parameters<typeof callVolumePlugin>[2]) {
    return callVolumePlugin(this.driver(name, VOLUME_DRIVER), this.#files, request);
  }

  logDestination(config: LogSource): Destination {
    const transport = new PluginLogStream(config, {
      ...this.#deps,
      process: () => this.driver(config.logDriver, LOG_DRIVER),
      onChange: this.#changes.subscribe,
      files: this.#files,
    });
    return { encode: (line) => [logFrame(line)], transport };
  }

  csiPlugins(): CsiPlugin[] {
    return [...this.#processes.values()].flatMap((process) => csiPluginOf(process, this.#files));
  }

  async #approve(name: string, pull: Pull): Promise<RemotePlugin> {
    const remote = await findPlugin(pull.remote, this.#deps.registries, pull);
    checkPrivileges(remote.config, pull.granted);
    const { manifestDigest, reference } = remote;
    await this.#deps.trust.admitPlugin(
      { name, reference: normalizedName(reference), manifestDigest, auth: pull.auth },
      pull.signal,
    );
    return remote;
  }

  async #download(remote: RemotePlugin, content: PluginContent, { onProgress }: Transfer) {
    const { path, tag = '' } = remote.reference;
    onProgress({ id: tag, status: `Pulling from ${path}` });
    const version = await remote.download(content);
    onProgress({ status: `Digest: ${version.manifestDigest}` });
    return version;
  }

  #install(
    name: string,
    reference: string,
    action: string,
    fill: (content: PluginContent) => Promise<Version>,
  ): Promise<void> {
    return this.#locks.run(name, async () => {
      this.#checkUnused(name);
      const id = newHexId(this.#deps.random);
      try {
        const version = await this.#build(id, fill);
        await this.#save({ id, name, reference, enabled: false, settings: {}, ...version });
      } catch (error) {
        await this.#files.remove(id);
        throw error;
      }
      this.#publish(action, this.get(name));
    });
  }

  /** Creates a new content directory. The plugin does not use it until its record is saved. */
  async #build(id: string, fill: (content: PluginContent) => Promise<Version>) {
    const name = `content-${newId(this.#deps.random)}`;
    const content = this.#content(id, name);
    try {
      return { content: name, ...(await content.build(() => fill(content))) };
    } catch (error) {
      await this.#files.removeContent(id, name);
      throw error;
    }
  }

  /** Saves the state first, so that the next start of shoald finishes an interrupted stop. */
  async #disable(plugin: Plugin): Promise<void> {
    if (plugin.enabled) await this.#save({ ...plugin, enabled: false });
    const process = this.#processes.get(plugin.name) ?? this.#newProcess(plugin);
    this.#processes.delete(plugin.name);
    this.#changes.notify();
    await process.stop();
  }

  async #checkNotInUse(plugin: Plugin): Promise<void> {
    const isUsed =
      (await this.#deps.driversInUse()).some((name) => pluginName(name) === plugin.name) ||
      (plugin.config.Interface.Types.includes(CSI_NODE) && (await this.#files.hasMounts(plugin)));
    if (isUsed) throw conflict(`plugin ${plugin.name} is in use`);
  }

  #checkUnused(name: string): void {
    if (!this.#plugins.has(name)) return;
    throw new ShoalError('already-exists', `plugin ${name} already exists`);
  }

  /** Opens the runtime on first use, and removes the containers that an interrupted enable or disable left behind. */
  #openRuntime(): Promise<ContainerdRuntime> {
    this.#runtime ??= (async () => {
      const runtime = this.#deps.newRuntime();
      await runtime.open(this.#deps.signal);
      const kept = this.list().flatMap(({ id, enabled }) => (enabled ? [id] : []));
      const stale = (await runtime.list()).filter(({ config }) => !kept.includes(config.id));
      for (const { config } of stale) {
        this.#locks
          .run(config.name, async () => {
            if (this.#processes.get(config.name)?.plugin.id === config.id) return;
            await runtime.remove(config.id, { force: true });
          })
          .catch(this.#logFailure('cannot remove the container of a disabled plugin'));
      }
      return runtime;
    })();
    return this.#runtime;
  }

  #newProcess(plugin: Plugin): PluginProcess {
    return new PluginProcess(plugin, {
      ...this.#deps,
      runtime: () => this.#openRuntime(),
      files: this.#files,
      onReady: this.#changes.notify,
    });
  }

  #content(id: string, name: string): PluginContent {
    return new PluginContent(this.#files.contentPath(id, name), this.#deps.tool);
  }

  async #save(record: PluginRecord): Promise<void> {
    await this.#files.save(record);
    this.#remember(record);
  }

  #remember(record: PluginRecord): void {
    const effective = effectiveConfig(record.config, record.settings);
    this.#plugins.set(record.name, { ...record, effective });
  }

  async #withPlugin(text: string, work: (plugin: Plugin) => Promise<void>): Promise<void> {
    const { name } = this.get(text);
    await this.#locks.run(name, () => work(this.get(name)));
  }

  #publish(action: string, { id, name }: PluginRecord): void {
    this.#deps.events.publish({ type: 'plugin', action, actorId: id, attributes: { name } });
  }

  #logFailure(message: string): (error: unknown) => void {
    return (error) => this.#deps.log.warn(message, { error: messageOf(error) });
  }
}

const conflict = (message: string) => new ShoalError('failed-precondition', message);
