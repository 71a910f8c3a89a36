import { createSocket } from 'node:dgram';
import { connect as connectTcp, isIP, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { ShoalError } from '../../../../shared/errors.ts';
import { startProcess } from '../../../../shared/io/run-program.ts';
import { readUserFile, requireResponding } from '../../../../shared/io/user-paths.ts';

/** A connection to a log receiver. After a failure, the next `send` reconnects. */
export interface Transport {
  /** Resolves once the packets have been handed to the operating system. */
  send(packets: readonly Uint8Array[]): Promise<void>;
  close(): void;
}

export type TlsFiles = Readonly<{ ca: string; cert: string; key: string; skipVerify: boolean }>;

const CONNECT_TIMEOUT_MS = 10_000;
const SEND_TIMEOUT_MS = 30_000;

export function udpTransport(host: string, port: number): Transport {
  const open = () => {
    const created = createSocket(isIP(host) === 6 ? 'udp6' : 'udp4');
    created.unref();
    created.on('error', () => undefined); // Ignore errors here, because each `send` call reports its own error.
    return created;
  };
  let socket: ReturnType<typeof open> | undefined;
  return {
    async send(packets) {
      socket ??= open();
      for (const packet of packets) {
        await new Promise<void>((resolve, reject) => {
          socket?.send(packet, port, host, (error) => (error === null ? resolve() : reject(error)));
        });
      }
    },
    close() {
      socket?.close();
      socket = undefined;
    },
  };
}

/** Returns the acknowledgement that the receiver will send for a packet. */
export type ExpectedAck = (packet: Uint8Array) => string;

/**
 * Maximum size of the buffer for acknowledgements. It is large enough for the acknowledgements of any one batch of log
 * lines.
 */
const MAX_ACK_CHARS = 1 << 20;

/**
 * Sends packets in order over one connection. If `answerTo` is set, a send completes only after the receiver has
 * acknowledged every packet.
 */
function streamTransport(
  /** Resolves with a function that connects. An async function cannot return the socket, whose events would be missed. */
  prepare: () => Promise<() => Socket>,
  answerTo: ExpectedAck | undefined,
  connected = 'connect',
): Transport {
  let open: Promise<Socket> | undefined;
  const drop = (socket: Socket) => {
    socket.destroy();
    open = undefined;
  };
  const opened = async () => {
    const socket = (await prepare())();
    socket.unref();
    await withTimeout(CONNECT_TIMEOUT_MS, socket, (done, failed) => {
      socket.once(connected, done);
      socket.once('error', failed);
    });
    // Receivers usually send nothing, but the socket must be read to detect that the peer has closed it.
    socket.resume();
    socket.on('error', () => drop(socket)).on('end', () => drop(socket));
    socket.on('close', () => drop(socket));
    return socket;
  };
  return {
    async send(packets) {
      open ??= opened();
      const connecting = open;
      const socket = await connecting.catch((error) => {
        if (open === connecting) open = undefined;
        throw error;
      });
      try {
        await withTimeout(SEND_TIMEOUT_MS, socket, (done, failed) => {
          const written = (error?: Error | null) => {
            if (error) failed(error);
            else if (answerTo === undefined) done();
          };
          if (answerTo !== undefined) awaitAcks(socket, packets.map(answerTo), done);
          socket.write(Buffer.concat(packets), written);
        });
      } catch (error) {
        drop(socket);
        throw error;
      }
    },
    close() {
      open?.then(
        (socket) => socket.end(),
        () => undefined,
      );
      open = undefined;
    },
  };
}

function awaitAcks(socket: Socket, answers: readonly string[], done: () => void): void {
  const missing = new Set(answers);
  let text = '';
  const read = (data: Buffer) => {
    text = (text + data.toString('latin1')).slice(-MAX_ACK_CHARS);
    for (const answer of missing) if (text.includes(answer)) missing.delete(answer);
    if (missing.size > 0) return;
    socket.off('data', read);
    done();
  };
  socket.on('data', read);
}

export function tcpTransport(host: string, port: number, answerTo?: ExpectedAck): Transport {
  return streamTransport(async () => () => connectTcp({ host, port }), answerTo);
}

export function unixTransport(path: string, answerTo?: ExpectedAck): Transport {
  const prepare = async () => {
    // Connecting looks up the path on the main thread.
    await requireResponding(path);
    return () => connectTcp({ path });
  };
  return streamTransport(prepare, answerTo);
}

/** Returns a TLS transport. The files are read for each connection, so renewed certificates take effect. */
export function tlsTransport(
  host: string,
  port: number,
  files: TlsFiles,
  answerTo?: ExpectedAck,
): Transport {
  const read = (path: string) => (path === '' ? undefined : readUserFile(path));
  const prepare = async () => {
    const [ca, cert, key] = await Promise.all([files.ca, files.cert, files.key].map(read));
    const servername = isIP(host) === 0 ? host : '';
    return () =>
      connectTls({ host, port, servername, ca, cert, key, rejectUnauthorized: !files.skipVerify });
  };
  return streamTransport(prepare, answerTo, 'secureConnect');
}

/**
 * Sends datagrams to a Unix socket through `native/datagram.c`, because Node does not support Unix datagram sockets.
 */
export function datagramTransport(program: string, path: string): Transport {
  let sender: ReturnType<typeof startSender> | undefined;
  return {
    async send(packets) {
      sender ??= startSender(program, path);
      try {
        await sender.send(packets);
      } catch (error) {
        sender?.end();
        sender = undefined;
        throw error;
      }
    },
    close() {
      sender?.end();
      sender = undefined;
    },
  };
}

function startSender(program: string, path: string) {
  const child = startProcess(program, [path], { stdio: ['pipe', 'pipe', 'pipe'], env: {} });
  let stderr = '';
  let waiting = 0;
  let finish = Promise.withResolvers<void>();
  child.stderr.on('data', (chunk) => {
    stderr += chunk;
  });
  child.stdin.on('error', () => undefined); // The child process's `close` handler reports the cause.
  child.stdout.on('data', (answers: Buffer) => {
    waiting -= answers.length;
    if (waiting <= 0) finish.resolve();
  });
  const fail = (why: string) => finish.reject(new ShoalError('unavailable', why));
  child.once('error', (error) => fail(`cannot run ${program}: ${error.message}`));
  child.once('close', () => fail(stderr || `cannot connect to ${path}`));
  finish.promise.catch(() => undefined);
  return {
    async send(packets: readonly Uint8Array[]): Promise<void> {
      if (packets.length === 0) return;
      const isOver = child.exitCode !== null || child.signalCode !== null;
      if (isOver) throw new ShoalError('unavailable', stderr || `cannot connect to ${path}`);
      finish = Promise.withResolvers();
      waiting = packets.length;
      const framed = packets.flatMap((packet) => {
        const length = Buffer.alloc(4);
        length.writeUInt32LE(packet.length);
        return [length, packet];
      });
      child.stdin.write(Buffer.concat(framed));
      // Use a timeout, because the datagram subprocess blocks if the receiver stops reading.
      const timer = setTimeout(() => {
        finish.reject(timeoutError(SEND_TIMEOUT_MS));
        child.kill('SIGKILL');
      }, SEND_TIMEOUT_MS);
      timer.unref();
      try {
        await finish.promise;
      } finally {
        clearTimeout(timer);
      }
    },
    end: () => child.stdin.end(),
  };
}

async function withTimeout(
  limitMs: number,
  socket: Socket,
  start: (done: () => void, failed: (error: Error) => void) => void,
): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const closed = () => reject(new ShoalError('unavailable', 'the connection was closed'));
  const timer = setTimeout(() => {
    socket.destroy();
    reject(timeoutError(limitMs));
  }, limitMs);
  timer.unref();
  socket.once('close', closed);
  try {
    start(resolve, reject);
    await promise;
  } finally {
    clearTimeout(timer);
    socket.off('close', closed);
  }
}

function timeoutError(limitMs: number): ShoalError {
  return new ShoalError('deadline-exceeded', `no response within ${limitMs / 1_000} s`);
}
