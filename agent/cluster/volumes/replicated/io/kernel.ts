import { once } from 'node:events';
import { chmodSync, existsSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import { type ChildProcess, startProcess } from '../../../../../shared/io/run-program.ts';
import type { Log } from '../../../../../shared/log.ts';
import { TOOL_ENV } from '../../../../network/kernel/io/run.ts';
import { resourceOfEvent } from '../kernel-state.ts';
import { volumeOfResource } from '../names.ts';
import { HANDLER_PARAMETER, moduleProblem, type ReplicationPaths } from './support.ts';
import { tool } from './tool.ts';

type Listener = Readonly<{
  wake(volumeId: string): void;
  /** Returns the handler's exit code, or undefined if the handler has to ask again. */
  fence(volumeId: string, signal: AbortSignal): Promise<number | undefined>;
}>;

const MAX_REQUEST_LENGTH = 256;

/** Answers the fence-peer handler, which sends a resource name on one line and receives its exit code as one digit. */
export function serveHandler(socket: Socket, fence: Listener['fence']): void {
  const closed = new AbortController();
  let request = '';
  socket.on('error', () => socket.destroy());
  socket.on('close', () => closed.abort());
  socket.on('data', (chunk) => {
    const wasComplete = request.includes('\n');
    request += chunk;
    if (request.length > MAX_REQUEST_LENGTH) socket.destroy();
    if (socket.destroyed || wasComplete || !request.includes('\n')) return;
    const volumeId = volumeOfResource(request.trim());
    (volumeId === undefined ? Promise.resolve(1) : fence(volumeId, closed.signal)).then(
      (exitCode) => socket.end(String(exitCode ?? '')),
      () => socket.destroy(),
    );
  });
}

/** The DRBD module, its fence-peer handler and its event stream, which all copies on a host share. */
export class DrbdKernel {
  readonly #paths: ReplicationPaths;
  readonly #listener: Listener;
  readonly #log: Log;
  readonly #sockets = new Set<Socket>();
  #prepared: Promise<void> | undefined;
  #server: Server | undefined;
  #events: ChildProcess | undefined;

  constructor(paths: ReplicationPaths, listener: Listener, log: Log) {
    this.#paths = paths;
    this.#listener = listener;
    this.#log = log;
  }

  /** Loads the module and installs the handler once, and restarts the event stream if it has ended. */
  async prepare(): Promise<void> {
    this.#prepared ??= this.#prepare().catch((error) => {
      this.#prepared = undefined;
      throw error;
    });
    await this.#prepared;
    if (this.#server !== undefined) this.#events ??= this.#followEvents();
  }

  /** Stops listening. The handler stays installed, and waits for the next shoald process. */
  close(): void {
    this.#prepared = undefined;
    this.#server?.close();
    this.#server = undefined;
    for (const socket of this.#sockets) socket.destroy();
    this.#events?.kill();
    this.#events = undefined;
  }

  async #prepare(): Promise<void> {
    const { drbdHelper, drbdHandler } = this.#paths;
    // `minor_count` only sizes a memory pool. It does not limit the number of devices.
    if (!existsSync(HANDLER_PARAMETER)) await tool('modprobe', ['drbd', 'minor_count=8']);
    const problem = moduleProblem(this.#paths);
    if (problem !== '') throw new ShoalError('failed-precondition', problem);
    const [temporary, socketPath] = [`${drbdHandler}.new`, `${drbdHandler}.sock`];
    for (const path of [temporary, socketPath]) rmSync(path, { force: true });
    symlinkSync(drbdHelper, temporary);
    renameSync(temporary, drbdHandler);
    writeFileSync(HANDLER_PARAMETER, drbdHandler);
    const server = createServer((socket) => {
      this.#sockets.add(socket);
      socket.on('close', () => this.#sockets.delete(socket));
      serveHandler(socket, this.#listener.fence);
    });
    await once(server.listen(socketPath), 'listening');
    chmodSync(socketPath, 0o600);
    server.on('error', (error) =>
      this.#log.warn('the DRBD handler socket failed', { error: messageOf(error) }),
    );
    this.#server = server;
  }

  #followEvents(): ChildProcess {
    // setpriv makes the kernel end the process if shoald is killed.
    const args = ['--pdeathsig', 'KILL', 'drbdsetup', 'events2', 'all'];
    const child = startProcess('setpriv', args, {
      env: TOOL_ENV,
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    child.on('error', (error) =>
      this.#log.warn('cannot follow DRBD events', { error: messageOf(error) }),
    );
    child.on('close', () => {
      if (this.#events === child) this.#events = undefined;
    });
    createInterface({ input: child.stdout }).on('line', (line) => {
      const volumeId = volumeOfResource(resourceOfEvent(line) ?? '');
      if (volumeId !== undefined) this.#listener.wake(volumeId);
    });
    return child;
  }
}
