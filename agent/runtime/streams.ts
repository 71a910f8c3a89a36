import { messageOf, ShoalError } from '../../shared/errors.ts';
import type { Log } from '../../shared/log.ts';
import type { Entry } from './entry.ts';
import { Attachment } from './io/attachment.ts';
import type { ContainerFolders } from './io/container-folder.ts';
import type { ContainerStore, TaskStreams } from './io/container-store.ts';
import type { Fifos } from './io/fifos.ts';
import { readLogFiles } from './io/log-files.ts';
import type { LogHelper } from './io/log-helper.ts';
import type { LogSupervisor } from './log-supervisor.ts';
import type { ContainerTable } from './table.ts';
import type { AttachedStreams, ContainerConfig, LogLine, LogQuery, StreamChoice } from './types.ts';

export type StreamParts = Readonly<{
  table: ContainerTable;
  store: ContainerStore;
  folders: ContainerFolders;
  fifos: Fifos;
  logHelper: LogHelper;
  logSupervisor: LogSupervisor;
  ociRuntime: string;
  log: Log;
}>;

/** Docker's words: clients look for them. */
const LOGS_UNREADABLE = 'configured logging driver does not support reading';

/** Streams of containers: what their log helpers are started with, attached clients, terminals, logs. */
export class ContainerStreams {
  readonly #parts: StreamParts;

  constructor(parts: StreamParts) {
    this.#parts = parts;
  }

  /** The OCI runtime that gives a container its stdin, where containerd would give it none. */
  runtimeFor({ id, openStdin, tty }: ContainerConfig): string {
    const { folders, logHelper, ociRuntime } = this.#parts;
    const isPiped = openStdin && !tty && logHelper.servesClients;
    return isPiped ? logHelper.runtimeWithStdin(folders.folder(id)) : ociRuntime;
  }

  /** A container's streams for as long as `create` takes: then whoever has to has opened them. */
  async during(
    config: ContainerConfig,
    create: (streams: TaskStreams) => Promise<number>,
  ): Promise<number> {
    const { folders, fifos, logHelper, ociRuntime } = this.#parts;
    const { id, tty, openStdin } = config;
    const folder = folders.folder(id);
    const output = logHelper.uri(folders.logs(id), {
      maxBytes: config.logMaxBytes,
      maxFiles: config.logDriver === 'none' ? 0 : Math.max(1, config.logMaxFiles),
      compress: config.logCompress ?? false,
      bufferBytes: config.logBufferBytes ?? 0,
    });
    if (!openStdin || !logHelper.servesClients) return create({ output, tty, stdin: '' });
    const pipe = await fifos.take();
    try {
      logHelper.linkStdin(folder, pipe, ociRuntime, tty);
      return await create({ output, tty, stdin: tty ? pipe : '' });
    } finally {
      logHelper.unlinkStdin(folder);
      await fifos.give(pipe, false);
    }
  }

  async attach(id: string, streams: StreamChoice, signal: AbortSignal): Promise<AttachedStreams> {
    signal.throwIfAborted();
    const { table, logHelper } = this.#parts;
    const entry = table.need(id);
    if (!logHelper.servesClients) {
      throw new ShoalError(
        'unimplemented',
        'attaching needs the log helper as a program: install a C compiler, then run "shoal setup"',
      );
    }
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

  /** Clients that came before the start, before anything is printed. */
  async connectWaiting(entry: Entry): Promise<void> {
    const { log } = this.#parts;
    const { id } = entry.config;
    const waiting = [...entry.waiting];
    entry.waiting.clear();
    const connections = waiting.map((client) =>
      this.#connect(id, client, true).catch((error) => {
        log.warn('container: a client is not attached', { id, error: messageOf(error) });
        client.end();
      }),
    );
    await Promise.all(connections);
  }

  async resize(id: string, width: number, height: number): Promise<void> {
    const entry = this.#parts.table.need(id);
    entry.terminalSize = { width, height };
    if (entry.alive) await this.#parts.store.resizeTask(id, width, height);
  }

  logs(id: string, query: LogQuery, signal: AbortSignal): AsyncIterable<readonly LogLine[]> {
    const entry = this.#parts.table.need(id);
    if (entry.config.logDriver === 'none') {
      throw new ShoalError('unimplemented', LOGS_UNREADABLE);
    }
    const folder = this.#parts.folders.logs(id);
    // After `docker wait` the last lines may still be on their way into the log: they are waited for.
    const isWhole = () => entry.alive || entry.logsDone;
    if (!query.follow && !isWhole()) {
      return readLogFiles(folder, { ...query, follow: true }, isWhole, signal);
    }
    return readLogFiles(folder, query, () => this.#logsOver(entry), signal);
  }

  #connect(id: string, client: Attachment, waitedFor: boolean): Promise<void> {
    if (client.endsStdin) this.#parts.logSupervisor.releaseStdin(id);
    return client.connect(this.#parts.folders.folder(id), waitedFor);
  }

  #logsOver(entry: Entry): boolean {
    if (!this.#parts.table.holds(entry)) return true;
    // One that is not started yet may still be: only a failed start will not write.
    const waiting = entry.state.status === 'created' && entry.state.error === '';
    return !waiting && !entry.alive && entry.logsDone;
  }
}
