import type { Terminal } from '@xterm/xterm';
import { connect, get, post } from './api.ts';

/** Runs `bash` if it is available, and otherwise `sh`, which nearly every image has. */
const SHELL = ['sh', '-c', 'command -v bash >/dev/null 2>&1 && exec bash; exec sh'];

type ExecJson = Readonly<{ ExitCode: number | null }>;

export type Session = Readonly<{
  resize: (columns: number, rows: number) => void;
  /** Resolves with the shell's exit code, or with undefined if the connection was lost. */
  ended: Promise<number | undefined>;
}>;

/** Starts a shell in the container and connects it to the terminal until the signal aborts. */
export async function openShell(
  containerId: string,
  terminal: Terminal,
  signal: AbortSignal,
): Promise<Session> {
  const { Id } = await post<{ Id: string }>(`containers/${containerId}/exec`, {
    AttachStdin: true,
    AttachStdout: true,
    AttachStderr: true,
    Tty: true,
    Cmd: SHELL,
    Env: ['TERM=xterm-256color'],
    ConsoleSize: [terminal.rows, terminal.cols],
  });
  signal.throwIfAborted(); // A listener added after the abort would never fire.
  // `hangup=1` terminates the shell when the terminal is closed.
  const socket = connect(`exec/${Id}/ws?hangup=1`);
  signal.addEventListener('abort', () => socket.close());
  const ended = new Promise<void>((resolve) => socket.addEventListener('close', () => resolve()));
  await new Promise<void>((resolve, reject) => {
    socket.addEventListener('open', () => resolve());
    socket.addEventListener('error', () => reject(new Error('Cannot connect to the terminal')));
  });
  socket.addEventListener('message', ({ data }) => terminal.write(new Uint8Array(data)));
  const encoder = new TextEncoder();
  const typed = terminal.onData((text) => {
    if (socket.readyState === WebSocket.OPEN) socket.send(encoder.encode(text));
  });
  return {
    resize: (columns, rows) => {
      if (socket.readyState !== WebSocket.OPEN) return;
      // Ignore errors, because the shell may be exiting.
      post(`exec/${Id}/resize?w=${columns}&h=${rows}`, {}).catch(() => undefined);
    },
    ended: ended.then(async () => {
      typed.dispose();
      if (signal.aborted) return undefined;
      const value = await get<ExecJson>(`exec/${Id}/json`);
      return value.ExitCode ?? undefined;
    }),
  };
}
