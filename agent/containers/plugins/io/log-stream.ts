import { closeSync, constants, openSync, readSync, writeSync } from 'node:fs';
import { lchown, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Backoff } from '../../../../shared/async/backoff.ts';
import { Limiter } from '../../../../shared/async/limiter.ts';
import { type Clock, sleep } from '../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { newId } from '../../../../shared/ids.ts';
import { runChecked } from '../../../../shared/io/run-program.ts';
import type { Log } from '../../../../shared/log.ts';
import { callPlugin } from '../../../../shared/plugins/io/plugin-client.ts';
import type { Random } from '../../../../shared/random.ts';
import type { LogSource } from '../../runtime/types.ts';
import { LOGGING_DIRECTORY } from '../container-config.ts';
import type { PluginFiles } from './plugin-files.ts';
import type { PluginProcess } from './plugin-process.ts';

type Deps = Readonly<{
  /** Returns the container's log plugin. Throws if it is not enabled. */
  process: () => PluginProcess;
  /** Subscribes to the starts of plugins. Returns a function that unsubscribes. */
  onChange: (listener: () => void) => () => void;
  files: PluginFiles;
  clock: Clock;
  random: Random;
  log: Log;
}>;

/** One `StartLogging` call and its FIFO. */
type Session = Readonly<{
  process: PluginProcess;
  instance: symbol | undefined;
  name: string;
  fd: number;
}>;

const CALL_TIMEOUT_MS = 10_000;
/** How long a write waits for a plugin that does not read. The forwarder then retries with backoff. */
const STALL_MS = 5_000;
/** Time for a plugin to read the rest of the FIFO, because `StopLogging` makes plugins discard unread lines. */
const DRAIN_MS = 1_000;
const PIPE_BYTES = 65_536;
const POLL = { firstMs: 1, lastMs: 200 };

/**
 * Writes the log of one container to a log plugin. Writes never block. When the plugin restarts, the frames that it
 * left in the old FIFO are sent again through a new one.
 */
export class PluginLogStream {
  readonly #config: LogSource;
  readonly #deps: Deps;
  readonly #serial = new Limiter(1);
  readonly #unsubscribe: () => void;
  #session: Session | undefined;
  /** The frames that may still be in the FIFO, followed by those that are not completely written yet. */
  #frames: Uint8Array[] = [];
  /** Number of bytes of `#frames` that have been written. */
  #writtenBytes = 0;
  #accepted: readonly Uint8Array[] | undefined;
  #isClosed = false;

  constructor(config: LogSource, deps: Deps) {
    this.#config = config;
    this.#deps = deps;
    this.#unsubscribe = deps.onChange(() => {
      if (this.#session === undefined || this.#serial.busy) return;
      this.#serial.run(() => this.#flush()).catch(this.#logFailure('cannot resume a log plugin'));
    });
  }

  /** Writes frames to the FIFO. A retry with the same array continues where the failed call stopped. */
  send(frames: readonly Uint8Array[]): Promise<void> {
    return this.#serial.run(() => {
      if (frames !== this.#accepted) this.#frames = this.#frames.concat(frames);
      this.#accepted = frames;
      return this.#flush();
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#unsubscribe();
    this.#serial
      .run(async () => {
        const session = this.#session;
        if (session === undefined) return;
        // Keep the FIFO open meanwhile, because the plugin may not have opened it yet.
        await sleep(this.#deps.clock, DRAIN_MS);
        closeSync(session.fd);
        await stopLogging(session.process, this.#deps.files, session.name);
      })
      .catch(this.#logFailure('a log plugin did not confirm the end of a log'));
  }

  async #flush(): Promise<void> {
    const { clock } = this.#deps;
    const { fd, process, instance } = await this.#connect();
    const poll = new Backoff(POLL);
    let rest = Buffer.concat(this.#frames).subarray(this.#writtenBytes);
    let progressAtMs = clock.monotonicMs();
    while (rest.length > 0) {
      const bytes = unlessBlocked(() => writeSync(fd, rest));
      rest = rest.subarray(bytes);
      this.#writtenBytes += bytes;
      if (bytes > 0) {
        progressAtMs = clock.monotonicMs();
        poll.reset();
      } else if (clock.monotonicMs() - progressAtMs > STALL_MS) {
        throw new ShoalError(
          'unavailable',
          `plugin "${process.plugin.name}" does not read the log`,
        );
      } else await sleep(clock, poll.next());
    }
    if (process.instance !== instance) {
      throw new ShoalError('unavailable', `plugin "${process.plugin.name}" has stopped`);
    }
    this.#keepLast(PIPE_BYTES);
  }

  /** Discards the frames that end before the last `bytes` written bytes. */
  #keepLast(bytes: number): void {
    let count = 0;
    for (const { length } of this.#frames) {
      if (this.#writtenBytes - length < bytes) break;
      this.#writtenBytes -= length;
      count += 1;
    }
    this.#frames.splice(0, count);
  }

  async #connect(): Promise<Session> {
    const process = this.#deps.process();
    await process.ready(STALL_MS);
    const old = this.#session;
    if (old !== undefined && old.instance === process.instance) return old;
    if (old !== undefined) {
      this.#keepLast(unlessBlocked(() => readSync(old.fd, Buffer.alloc(PIPE_BYTES))));
      this.#writtenBytes = 0;
      this.#session = undefined;
      closeSync(old.fd);
    }
    this.#session = await this.#startLogging(process);
    return this.#session;
  }

  async #startLogging(process: PluginProcess): Promise<Session> {
    const { files, random } = this.#deps;
    const { instance, plugin } = process;
    const name = newId(random);
    const path = join(files.paths(plugin).logging, name);
    await runChecked('mkfifo', ['--mode=600', path]);
    await lchown(path, plugin.config.User.UID ?? 0, plugin.config.User.GID ?? 0);
    const fd = openSync(path, constants.O_RDWR | constants.O_NONBLOCK | constants.O_NOFOLLOW);
    try {
      const body = { File: `${LOGGING_DIRECTORY}/${name}`, Info: infoOf(this.#config) };
      await call(process, 'StartLogging', body);
      return { process, instance, name, fd };
    } catch (error) {
      closeSync(fd);
      await rm(path, { force: true });
      throw error;
    }
  }

  #logFailure(message: string): (error: unknown) => void {
    const level = this.#isClosed ? 'warn' : 'debug'; // The next send reports a failure to resume.
    return (error) =>
      this.#deps.log[level](message, { container: this.#config.id, error: messageOf(error) });
  }
}

/** Ends a log in the plugin and removes its FIFO. */
export async function stopLogging(
  process: PluginProcess,
  files: PluginFiles,
  name: string,
): Promise<void> {
  try {
    if (process.instance === undefined) return;
    await call(process, 'StopLogging', { File: `${LOGGING_DIRECTORY}/${name}` });
  } finally {
    await rm(join(files.paths(process.plugin).logging, name), { force: true });
  }
}

function call({ plugin, socket }: PluginProcess, method: string, body: Record<string, unknown>) {
  const target = { name: plugin.name, address: { kind: 'unix', path: socket } } as const;
  return callPlugin(target, `LogDriver.${method}`, body, CALL_TIMEOUT_MS);
}

function infoOf(config: LogSource) {
  const [program = '', ...args] = [...config.entrypoint, ...config.cmd];
  return {
    Config: config.logOptions ?? {},
    ContainerID: config.id,
    ContainerName: `/${config.name}`,
    ContainerEntrypoint: program,
    ContainerArgs: args,
    ContainerImageID: config.imageId,
    ContainerImageName: config.image,
    ContainerCreated: new Date(config.createdAtMs).toISOString(),
    ContainerEnv: config.env,
    ContainerLabels: config.labels,
    LogPath: '',
    DaemonName: 'docker',
  };
}

/** Returns the number of bytes that a nonblocking read or write transferred. */
function unlessBlocked(transfer: () => number): number {
  try {
    return transfer();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EAGAIN') return 0;
    throw error;
  }
}
