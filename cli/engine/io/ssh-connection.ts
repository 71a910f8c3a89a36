import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  type OutgoingHttpHeaders,
} from 'node:http2';
import type { Socket } from 'node:net';
import { Duplex, type Readable } from 'node:stream';
import { createAgent, type HttpRoute } from '../../../shared/io/http-request.ts';
import {
  type Greeting,
  SESSION_MEMORY_MEGABYTES,
  SESSION_WINDOW_BYTES,
  STREAM_WINDOW_BYTES,
} from '../relay-protocol.ts';
import { type Connection, ConnectionLostError } from './connection.ts';
import { pingDaemon } from './ping.ts';
import { RelayedSocket } from './relayed-socket.ts';
import type { RelayProcess } from './ssh-process.ts';

const LARGE_TRANSFER_BYTES = 64 << 10;

/** Carries all requests of a command over one `ssh`. While no request is open, it does not keep the process alive. */
export class SshConnection implements Connection {
  readonly route: HttpRoute;
  isOpen = true;
  readonly #url: string;
  readonly #relay: RelayProcess;
  readonly #session: ClientHttp2Session;
  readonly #sockets = new Set<RelayedSocket>();
  #hasGreeted = false;

  constructor(url: string, relay: RelayProcess) {
    this.#url = url;
    this.#relay = relay;
    const { stdin, stdout } = relay.ssh;
    // The session never sees the end of ssh's output, because it would end its streams as if they were complete.
    const streams = new Duplex({
      read: () => undefined,
      write: (chunk: Buffer, _encoding, done) => stdin.write(chunk, () => done()),
    });
    // Node's HTTP/2 stops reading while a write is pending, so two peers with full pipes would deadlock. Always read
    // ssh's output instead. The flow control windows limit how much is buffered.
    stdout.on('data', (chunk: Buffer) => streams.push(chunk)).resume();
    this.#session = connect('http://shoal', {
      createConnection: () => streams,
      settings: { initialWindowSize: STREAM_WINDOW_BYTES },
      maxSessionMemory: SESSION_MEMORY_MEGABYTES,
    });
    this.#session.once('connect', () => {
      // The connection to another cluster is closed before it is used.
      if (this.isOpen) this.#session.setLocalWindowSize(SESSION_WINDOW_BYTES);
    });
    const close = () => this.close();
    this.#session.on('error', close).once('goaway', close);
    stdout.on('error', close).once('end', close);
    relay.ssh.once('exit', close);

    // A new stream costs no round trip, so sockets are not reused. Requests still ask for keep-alive, because the daemon
    // would otherwise close the connection during a rejected upload, which can lose its response.
    const agent = createAgent(false, { keepAlive: true });
    agent.createConnection = () => this.#openSocket();
    agent.keepSocketAlive = () => false;
    this.route = { agent };
    this.#updateReferences();
  }

  /** The relay has sent the first ping. */
  async ping(): Promise<Greeting> {
    if (this.#hasGreeted) return pingDaemon(this.route);
    this.#hasGreeted = true;
    return this.#relay.greeting;
  }

  async dial(): Promise<Duplex> {
    return this.#openSocket();
  }

  async readBackups(directory: string, name?: string): Promise<Readable> {
    const { acceptedBody, backupPath } = await import('./relay-backups.ts');
    const stream = this.#request({ ':path': backupPath(directory, name) });
    return acceptedBody(stream, this.#track(stream));
  }

  explain(error: unknown): unknown {
    return error;
  }

  /** During a large transfer, only the keepalives of ssh detect a dead server. */
  isCongested(): boolean {
    return [...this.#sockets].some((socket) => socket.transferredBytes > LARGE_TRANSFER_BYTES);
  }

  close(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    for (const socket of this.#sockets) socket.destroy(this.#lost());
    this.#session.destroy();
    this.#relay.ssh.stdin.destroy();
    this.#relay.ssh.stdout.destroy();
  }

  #openSocket(): RelayedSocket {
    return this.#track(this.#request({ ':method': 'CONNECT', ':authority': 'shoal' }));
  }

  #request(headers: OutgoingHttpHeaders): ClientHttp2Stream {
    if (!this.isOpen) throw this.#lost();
    return this.#session.request(headers, { endStream: false });
  }

  #track(stream: ClientHttp2Stream): RelayedSocket {
    const socket = new RelayedSocket(stream, this.#url);
    this.#sockets.add(socket);
    socket.once('close', () => {
      this.#sockets.delete(socket);
      this.#updateReferences();
    });
    this.#updateReferences();
    return socket;
  }

  #updateReferences(): void {
    const { ssh } = this.#relay;
    const pipes = [ssh.stdin, ssh.stdout, ssh.stderr] as Socket[];
    for (const handle of [ssh, ...pipes]) {
      if (this.#sockets.size > 0) handle.ref();
      else handle.unref();
    }
  }

  #lost(): ConnectionLostError {
    return new ConnectionLostError(
      `the connection to ${this.#url} was lost, so the command may have been applied only in part`,
    );
  }
}
