import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { backoffMs } from '../../../../shared/async/backoff.ts';
import { type Clock, sleep, sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { acceptsConnections } from '../../../../shared/io/unix-socket.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Random } from '../../../../shared/random.ts';
import { stopContainer } from '../../common/stop-container.ts';
import type { ContainerdRuntime } from '../../runtime/runtime.ts';
import { pluginContainer } from '../container-config.ts';
import type { Plugin } from '../types.ts';
import type { PluginFiles } from './plugin-files.ts';

export type ProcessDeps = Readonly<{
  /** Resolves when the runtime of the plugins has loaded its containers. */
  runtime: () => Promise<ContainerdRuntime>;
  files: PluginFiles;
  /** Called whenever a new process of the plugin accepts connections. */
  onReady: () => void;
  clock: Clock;
  random: Random;
  log: Log;
}>;

export const START_TIMEOUT_MS = 30_000;
const POLL_MS = 50;
const RESTART = { firstMs: 200, lastMs: 30_000 };
/** A process that ran this long resets the restart backoff. */
const STABLE_MS = 30_000;
const LAST_LINES = { stdout: true, stderr: true, follow: false, tail: 5, sinceMs: 0, untilMs: 0 };
const MAX_OUTPUT_CHARS = 1_000;

/** Runs the container of one plugin, and restarts it when it exits. The container outlives shoald. */
export class PluginProcess {
  readonly plugin: Plugin;
  readonly socket: string;
  readonly #deps: ProcessDeps;
  readonly #stop = new AbortController();
  #supervising: Promise<void> | undefined;
  #instance: symbol | undefined;
  #problem = 'it is starting';
  #isStartUnfinished = false;

  constructor(plugin: Plugin, deps: ProcessDeps) {
    this.plugin = plugin;
    this.socket = join(deps.files.paths(plugin).sockets, plugin.config.Interface.Socket);
    this.#deps = deps;
  }

  /** Identifies the current process of the plugin. Undefined while no process accepts connections. */
  get instance(): symbol | undefined {
    return this.#instance;
  }

  /** Starts a new container and waits for its socket. After a failure, call `stop`. */
  async start(timeoutMs: number, signal: AbortSignal): Promise<void> {
    await (await this.#deps.runtime()).remove(this.plugin.id, { force: true });
    await this.#ensureRunning(timeoutMs, signal);
  }

  /** Adopts or starts the container in the background, and keeps it running until `stop` or `release`. */
  supervise(): void {
    this.#supervising = this.#restartLoop(this.#stop.signal);
  }

  /** Waits until the plugin accepts connections. Throws `unavailable` with the reason after `timeoutMs`. */
  async ready(timeoutMs: number): Promise<void> {
    const { clock } = this.#deps;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    while (this.#instance === undefined) {
      if (clock.monotonicMs() >= deadlineMs || this.#stop.signal.aborted) {
        const message = `plugin "${this.plugin.name}" is not running: ${this.#problem}`;
        throw new ShoalError('unavailable', message);
      }
      await sleep(clock, POLL_MS);
    }
  }

  /** Waits for a process that accepts connections. Returns a value that identifies it, also after a restart of shoald. */
  async identity(): Promise<string> {
    await this.ready(START_TIMEOUT_MS);
    const { ino, mtimeNs } = await stat(this.socket, { bigint: true }).catch((cause: unknown) => {
      const message = `plugin "${this.plugin.name}" is not running: its socket is missing`;
      throw new ShoalError('unavailable', message, { cause });
    });
    return `${ino}/${mtimeNs}`;
  }

  /** Ends the supervision and leaves the container running. */
  release(): void {
    this.#stop.abort();
  }

  /** Stops and removes the container, and detaches the mounts that the plugin has left. */
  async stop(): Promise<void> {
    this.release();
    await this.#supervising;
    this.#instance = undefined;
    const { id } = this.plugin;
    const runtime = await this.#deps.runtime();
    if ((await runtime.get(id))?.state.status === 'running') {
      const exit = runtime.wait(id, new AbortController().signal);
      exit.catch(() => undefined); // `stopContainer` reports the error.
      await stopContainer({ ...this.#deps, runtime }, { containerId: id, stopSignal: '', exit });
    }
    await runtime.remove(id, { force: true });
    await this.#deps.files.detachMounts(this.plugin);
  }

  async #restartLoop(signal: AbortSignal): Promise<void> {
    const { clock, random, log } = this.#deps;
    for (let failures = 1; !signal.aborted; failures += 1) {
      try {
        await this.#ensureRunning(START_TIMEOUT_MS, signal);
        const readyAtMs = clock.monotonicMs();
        const { exitCode } = await (await this.#deps.runtime()).wait(this.plugin.id, signal);
        if (clock.monotonicMs() - readyAtMs > STABLE_MS) failures = 1;
        this.#problem = `it exited with code ${exitCode}`;
      } catch (error) {
        if (signal.aborted) return;
        this.#problem = messageOf(error);
      }
      this.#instance = undefined;
      log.warn('restarting a plugin', { plugin: this.plugin.name, reason: this.#problem });
      // The loop condition handles the abort.
      await sleepOrAbort(clock, backoffMs(failures, RESTART, random), signal);
    }
  }

  async #ensureRunning(timeoutMs: number, signal: AbortSignal): Promise<void> {
    const { files, clock } = this.#deps;
    const { plugin } = this;
    const runtime = await this.#deps.runtime();
    const existing = await runtime.get(plugin.id);
    if (existing?.state.status !== 'running') {
      const paths = {
        ...files.paths(plugin),
        dockerPlugins: await files.dockerPluginsPath(plugin),
      };
      const config = pluginContainer(plugin, paths, clock.now());
      this.#instance = undefined;
      await files.prepare(plugin);
      // Older versions of rclone hang while they restore a mount, but skip a volume whose mount is dead. Leaving the
      // mounts of a failed start in place lets such a plugin serve its other volumes.
      if (!this.#isStartUnfinished) await files.detachDeadMounts(plugin);
      this.#isStartUnfinished = true;
      if (existing === undefined) await runtime.create(config, undefined, [], signal);
      await runtime.start(plugin.id, signal);
    }
    await this.#waitForSocket(runtime, timeoutMs, signal);
    this.#isStartUnfinished = false;
    this.#instance ??= Symbol(plugin.name);
    this.#deps.onReady();
  }

  async #waitForSocket(
    runtime: ContainerdRuntime,
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock } = this.#deps;
    const { id, name, config } = this.plugin;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    while (!(await acceptsConnections(this.socket))) {
      const state = (await runtime.get(id))?.state;
      const isRunning = state?.status === 'running';
      if (!isRunning || clock.monotonicMs() >= deadlineMs) {
        const output = await this.#lastOutput(runtime, signal);
        if (isRunning) await runtime.kill(id, 9);
        const reason = isRunning
          ? `did not open its socket ${config.Interface.Socket} within ${timeoutMs / 1000} s`
          : `exited with code ${state?.exitCode} before it opened its socket`;
        throw new ShoalError('internal', `plugin ${name} ${reason}${output}`);
      }
      await sleep(clock, POLL_MS, signal);
    }
  }

  async #lastOutput(runtime: ContainerdRuntime, signal: AbortSignal): Promise<string> {
    const lines = (await Array.fromAsync(runtime.logs(this.plugin.id, LAST_LINES, signal))).flat();
    const text = lines.map(({ data }) => Buffer.from(data).toString().trim()).join('\n');
    return text === ''
      ? ''
      : `: its last output was ${JSON.stringify(text.slice(-MAX_OUTPUT_CHARS))}`;
  }
}
