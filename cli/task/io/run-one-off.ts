// Connects the client to a one-off task, from the task's creation to its removal.
import { text } from 'node:stream/consumers';
import type { ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { warn } from '../../output/io/output.ts';
import { attachStreams, terminalSize } from '../../terminal/io/terminal.ts';
import type { OneOffResult } from '../one-off-result.ts';
import { Interruption } from './interruption.ts';
import { type OneOffRequest, OneOffTask } from './one-off-task.ts';

/** How long a command with a terminal can outlive its connection. A shell would wait for input forever. */
const TERMINAL_LOSS_MS = 15_000;

/**
 * Runs a command in a one-off task, and returns the exit code for the client. A signal stops the task. `withinMs` limits
 * the wait for the command to start. Throws if the task fails for another reason than the command's exit.
 */
export async function runOneOff(
  engine: Engine,
  service: ServiceJson,
  request: OneOffRequest,
  withinMs: number,
): Promise<number> {
  const task = new OneOffTask(engine, service);
  const interruption = new Interruption(() => void remove(task), [process.stdout, process.stderr]);
  const { signal } = interruption;
  const endMs = performance.now() + withinMs;
  try {
    await task.create(request, signal);
    const container = `/containers/${await task.prepared(endMs, signal)}`;
    const session = { engine, task, container, tty: request.TTY === true, interruption };
    const result = await attached(session, endMs);
    if (interruption.exitCode !== undefined) return interruption.exitCode;
    if (result.kind === 'failed') throw new Error(task.failureText(result.reason));
    if (result.cause !== undefined) warn(`the command was terminated: ${result.cause}`);
    return result.exitCode;
  } catch (error) {
    if (interruption.exitCode === undefined) throw error;
    return interruption.exitCode;
  } finally {
    interruption.close();
    await remove(task);
  }
}

type Session = Readonly<{
  engine: Engine;
  task: OneOffTask;
  /** The API path of the task's container. */
  container: string;
  tty: boolean;
  interruption: Interruption;
}>;

/** Starts the command with the client's streams attached, and returns its result. */
async function attached(session: Session, endMs: number): Promise<OneOffResult> {
  const { engine, task, container, tty, interruption } = session;
  const closed = new AbortController();
  const resize = ({ rows, columns }: Readonly<{ rows: number; columns: number }>) =>
    engine.post(`${container}/resize?h=${rows}&w=${columns}`);
  try {
    const joined = await engine.join(
      'POST',
      `${container}/attach?stream=1&stdin=1&stdout=1&stderr=1`,
    );
    // An error of the socket is reported when its output is read.
    joined.socket.on('error', () => undefined);
    closed.signal.addEventListener('abort', () => joined.socket.destroy());
    // The end of the output looks the same after a lost connection. This response is then incomplete.
    const exit = await engine.postStream(`${container}/wait?condition=next-exit`, {});
    closed.signal.addEventListener('abort', () => exit.destroy());
    const sawExit = text(exit).then(
      (body) => body.includes('StatusCode'),
      () => false,
    );
    const size = terminalSize();
    if (tty && size !== undefined) await resize(size);
    await task.start(endMs, interruption.signal);

    const options = { input: true, tty, resize, signal: async () => undefined };
    const copied = attachStreams(joined, options).then(
      () => true,
      () => false,
    );
    const watch = new AbortController();
    const outcome = await Promise.race([copied, task.failure(watch.signal)]).finally(() => {
      watch.abort();
      joined.socket.destroy();
    });
    await copied;
    interruption.listen();
    if (typeof outcome !== 'boolean') return outcome;
    const result = await task.result(tty ? TERMINAL_LOSS_MS : undefined);
    if (result.kind === 'failed' || (outcome && (await sawExit))) return result;
    const reason = `its command has exited with ${result.exitCode}, but the connection was lost before, so its input and output may be incomplete`;
    return { kind: 'failed', reason };
  } finally {
    closed.abort();
  }
}

async function remove(task: OneOffTask): Promise<void> {
  await task.remove().catch((error: unknown) => {
    warn(
      `cannot remove task ${task.id}, so the managers do that after a minute: ${messageOf(error)}`,
    );
  });
}
