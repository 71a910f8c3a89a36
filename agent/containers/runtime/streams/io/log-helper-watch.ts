import { closeSync, constants, openSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { FrameReader } from '../../../../../shared/docker/stream-frames.ts';

/**
 * Protocol values from `native/logger/attach.c`. A client that only monitors the log helper sends WATCHES as its first byte.
 * The other values are the types of the frames that it receives.
 */
const WATCHES = 32;
const GREETING = 0;
const FINISHED = 3;

/** The process that writes a container's log. `input` is its descriptor for the container's stdin, or -1. */
export type LogHelperProcess = Readonly<{ pid: number; input: number }>;

export type LogHelperWatch = Readonly<{
  /** Resolves with the log helper's process. `absent` means that no helper responds. */
  process: Promise<LogHelperProcess | 'absent'>;
  /**
   * Resolves when the connection closes. `died` means that the log helper exited before the container's output ended.
   */
  end: Promise<'finished' | 'died'>;
  close(): void;
}>;

/** Connects to the log helper of the container whose directory is `dir`. */
export function connectToLogHelper(dir: string): Socket {
  // The path of a socket is limited to 107 bytes. connect() resolves it before it returns.
  const directory = openSync(dir, constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    return connect(`/proc/self/fd/${directory}/attach`);
  } finally {
    closeSync(directory);
  }
}

/** Opens an idle connection to a log helper. The kernel closes it when the helper exits, so nothing is polled. */
export function watchLogHelper(directory: string): LogHelperWatch {
  const process = Promise.withResolvers<LogHelperProcess | 'absent'>();
  const end = Promise.withResolvers<'finished' | 'died'>();
  const frames = new FrameReader();
  const socket = connectToLogHelper(directory);
  socket.write(Buffer.of(WATCHES));
  socket.on('data', (bytes) => {
    for (const { stream, data } of frames.push(bytes)) {
      if (stream === FINISHED) end.resolve('finished');
      if (stream !== GREETING) continue;
      const [, pid = 0, input = -1] = Buffer.from(data).toString().split(' ').map(Number);
      process.resolve({ pid, input });
      socket.unref();
    }
  });
  socket.on('error', () => process.resolve('absent'));
  socket.on('close', () => {
    process.resolve('absent');
    end.resolve('died');
  });
  return { process: process.promise, end: end.promise, close: () => socket.destroy() };
}
