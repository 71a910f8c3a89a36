import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { ContainerStore, TaskStreams } from '../containerd/io/container-store.ts';
import type { Entry } from '../entry.ts';
import type { Fifos } from '../exec/io/fifos.ts';
import type { ContainerDirectories } from '../io/container-directories.ts';
import { awaitsNextRun } from '../run-record.ts';
import type { ContainerTable } from '../table.ts';
import type {
  AttachedStreams,
  ContainerConfig,
  LogLine,
  LogQuery,
  StreamChoice,
} from '../types.ts';
import { Attachment } from './io/attachment.ts';
import { matchingLines, readLogBlocks } from './io/log-files.ts';
import type { LogHelper } from './io/log-helper.ts';
import type { LogSupervisor } from './log-supervisor.ts';

export type StreamDeps = Readonly<{
  table: ContainerTable;
  store: ContainerStore;
  folders: ContainerDirectories;
  fifos: Fifos;
  logHelper: LogHelper;
  logSupervisor: LogSupervisor;
  ociRuntime: string;
  log: Log;
}>;

/** Docker's error message, which clients match on. */
const LOGS_UNREADABLE = 'configured logging driver does not support reading';

/** Manages container I/O, which covers log helper setup, attached clients, terminal sizes and reading logs. */
export class ContainerStreams {
  readonly #deps: StreamDeps;

  constructor(parts: StreamDeps) {
    this.#deps = parts;
  }

  /**
   * Returns the OCI runtime to use. A container with stdin but no terminal gets a wrapper that provides its stdin pipe.
   */
  runtimeFor({ id, openStdin, tty }: ContainerConfig): string {
    const { folders, logHelper, ociRuntime } = this.#deps;
    const isPiped = openStdin && !tty;
    return isPiped ? logHelper.runtimeWithStdin(folders.directory(id)) : ociRuntime;
  }

  /**
   * Sets up a container's I/O streams, calls `create` with them, and then releases the temporary stdin links and FIFO.
   * All processes have opened the streams by the time `create` returns.
   */
  async during(
    config: ContainerConfig,
    create: (streams: TaskStreams) => Promise<number>,
  ): Promise<number> {
    const { folders, fifos, logHelper, ociRuntime } = this.#deps;
    const { id, tty, openStdin } = config;
    const directory = folders.directory(id);
    const output = logHelper.uri(folders.logs(id), {
      maxBytes: config.logMaxBytes,
      maxFiles: config.logDriver === 'none' ? 0 : Math.max(1, config.logMaxFiles),
      compress: config.logCompress ?? false,
      bufferBytes: config.logBufferBytes ?? 0,
    });
    if (!openStdin) return create({ output, tty, stdin: '' });
    const pipe = await fifos.acquire();
    try {
      logHelper.linkStdin(directory, pipe, ociRuntime, tty);
      return await create({ output, tty, stdin: tty ? pipe : '' });
    } finally {
      logHelper.unlinkStdin(directory);
      await fifos.release(pipe, false);
    }
  }

  async attach(id: string, streams: StreamChoice, signal: AbortSignal): Promise<AttachedStreams> {
    signal.throwIfAborted();
    const entry = this.#deps.table.need(id);
    const client = new Attachment(streams, (width, height) => this.resize(id, width, height));
    const leave = () => {
      entry.waiting.delete(client);
      client.end();
    };
    signal.addEventListener('abort', leave, { once: true });
    if (entry.alive || entry.hasStreams) await this.#connect(id, client, false);
    else entry.waiting.add(client);
    return client;
  }

  /** Connects the clients that attached before the start. This runs before the container can produce output. */
  async connectWaiting(entry: Entry): Promise<void> {
    const { log } = this.#deps;
    const { id } = entry.config;
    const waiting = [...entry.waiting];
    entry.waiting.clear();
    const connections = waiting.map((client) =>
      this.#connect(id, client, true).catch((error) => {
        log.warn('failed to attach a client to a container', { id, error: messageOf(error) });
        client.end();
      }),
    );
    await Promise.all(connections);
  }

  async resize(id: string, width: number, height: number): Promise<void> {
    const entry = this.#deps.table.need(id);
    entry.terminalSize = { width, height };
    if (entry.alive) await this.#deps.store.resizeTask(id, width, height);
  }

  logs(id: string, query: LogQuery, signal: AbortSignal): AsyncIterable<readonly LogLine[]> {
    return matchingLines(this.logBlocks(id, query, signal), query);
  }

  logBlocks(id: string, query: LogQuery, signal: AbortSignal): AsyncIterable<Uint8Array> {
    const entry = this.#deps.table.need(id);
    if (entry.config.logDriver === 'none') {
      throw new ShoalError('unimplemented', LOGS_UNREADABLE);
    }
    const directory = this.#deps.folders.logs(id);
    // After `docker wait` returns, the log helper may still be writing the last lines, so wait for them.
    const isWhole = () => entry.alive || entry.logsDone;
    if (!query.follow && !isWhole()) {
      return readLogBlocks(directory, { ...query, follow: true }, isWhole, signal);
    }
    return readLogBlocks(directory, query, () => this.#logsOver(entry), signal);
  }

  #connect(id: string, client: Attachment, waitedFor: boolean): Promise<void> {
    if (client.endsStdin) this.#deps.logSupervisor.releaseStdin(id);
    return client.connect(this.#deps.folders.directory(id), waitedFor);
  }

  #logsOver(entry: Entry): boolean {
    if (!this.#deps.table.holds(entry)) return true;
    // A container that has not started yet may still produce output, unless its start failed.
    const waiting = entry.state.status === 'created' && entry.state.error === '';
    return !waiting && !awaitsNextRun(entry) && !entry.alive && entry.logsDone;
  }
}
