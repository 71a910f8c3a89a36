import { connect } from 'node:net';
import { ShoalError } from '../../../../../shared/errors.ts';
import type { Sockets } from '../runtime-api.ts';

const IDLE_TIMEOUT_MS = 60_000;
const MAX_OUTPUT_LENGTH = 256 * 2 ** 20;
/** In interactive mode, HAProxy prints this after each command's output. */
const PROMPT = '\n> ';

export const unixSockets: Sockets = {
  async run(path, commands) {
    const output = await exchange(path, `prompt\n${commands.join('\n')}\nquit\n`);
    return outputsOf(output.split(PROMPT).slice(1, -1), commands);
  },

  open(path) {
    let output = '';
    let recent = '';
    let onEvent = (): void => undefined;
    const socket = connect(path).setEncoding('latin1');
    socket.on('data', (text: string) => {
      output += text;
      if (output.length > MAX_OUTPUT_LENGTH) socket.destroy();
      // Searching a long output again for each chunk would take quadratic time.
      recent = recent.slice(1 - PROMPT.length) + text;
      if (recent.includes(PROMPT)) onEvent();
    });
    socket.on('error', () => socket.destroy()).on('timeout', () => socket.destroy());
    socket.on('close', () => onEvent());
    // The reply to the first command is only a prompt.
    let skipped = 1;
    socket.write('prompt\n');
    return {
      async run(commands) {
        if (commands.length === 0) return [];
        const parts: string[] = [];
        socket.setTimeout(IDLE_TIMEOUT_MS).write(`${commands.join('\n')}\n`);
        await new Promise<void>((resolve) => {
          onEvent = () => {
            const complete = output.split(PROMPT);
            output = complete.pop() ?? '';
            for (const each of complete) parts.push(each);
            if (socket.destroyed || parts.length >= skipped + commands.length) resolve();
          };
          onEvent();
        });
        socket.setTimeout(0);
        const outputs = outputsOf(parts.slice(skipped), commands);
        skipped = 0;
        return outputs;
      },
      close: () => void socket.destroy(),
    };
  },

  ask: (path, command, timeoutMs) => exchange(path, `${command}; quit\n`, timeoutMs),

  accepts: (path) =>
    new Promise((resolve) => {
      const socket = connect(path, () => {
        socket.destroy();
        resolve(true);
      });
      // EAGAIN means that the listener's backlog is full.
      socket.on('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'EAGAIN'));
    }),

  follow(path, command, onOutput, onClose) {
    const socket = connect(path).setEncoding('latin1');
    socket.on('data', onOutput).on('close', onClose);
    socket.on('error', () => socket.destroy());
    socket.write(`${command}\n`);
    return () => socket.off('close', onClose).destroy();
  },
};

function outputsOf(parts: readonly string[], commands: readonly string[]): string[] {
  if (parts.length !== commands.length) {
    throw new ShoalError('unavailable', 'HAProxy closed the connection during a command');
  }
  // Each line of a payload is acknowledged with a plus sign.
  return parts.map((each) => each.replace(/^(\n?\+ )+/, '').trim());
}

/** Sends the input and returns everything that arrives until HAProxy closes the connection. */
function exchange(path: string, input: string, timeoutMs = IDLE_TIMEOUT_MS): Promise<string> {
  return new Promise((resolve, reject) => {
    let output = '';
    const socket = connect(path).setEncoding('latin1');
    socket.setTimeout(timeoutMs, () => socket.destroy(new Error('timeout')));
    socket.on('data', (text: string) => {
      output += text;
      if (output.length > MAX_OUTPUT_LENGTH) socket.destroy(new Error('the output is too long'));
    });
    socket.on('error', (cause) => {
      reject(new ShoalError('unavailable', `cannot reach HAProxy: ${cause.message}`, { cause }));
    });
    socket.on('close', () => resolve(output));
    socket.write(input);
  });
}
