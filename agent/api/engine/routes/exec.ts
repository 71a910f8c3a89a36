import { aborted } from '../../../../shared/async/abort.ts';
import { sleepOrAbort } from '../../../../shared/clock.ts';
import { frame } from '../../../../shared/docker/stream-frames.ts';
import { messageOf } from '../../../../shared/errors.ts';
import {
  type Codec,
  flag,
  list,
  maybe,
  struct,
  text,
  texts,
  uint32,
  via,
} from '../../../../shared/json/codec.ts';
import { SIGKILL, signalNumber } from '../../../../shared/model/container/signal.ts';
import { isOutsideError } from '../../../../shared/reasons/outside.ts';
import { containerEvent, doneBy } from '../../../containers/events/container-events.ts';
import { startFailureCode } from '../../../containers/runtime/record.ts';
import type { ExecConfig, ExecProcess } from '../../../containers/runtime/types.ts';
import {
  type Call,
  type Duplex,
  empty,
  HttpError,
  isTrue,
  json,
  MULTIPLEXED_STREAM,
  RAW_STREAM,
  type Reply,
} from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { Exec, ExecTable } from '../containers/exec-table.ts';
import type { EngineDeps } from '../deps.ts';
import { detachKeys as detachKeysOf, forwardInput } from '../streams/detach-keys.ts';
import { terminalSize } from './common.ts';
import { findContainer } from './find-container.ts';

type Deps = Pick<EngineDeps, 'clock' | 'events' | 'files' | 'log' | 'runtime'>;

/** Docker's default exit code for a process that could not be started. */
const NOT_EXECUTABLE = 126;
const SIGHUP = 1;
/** Time for a shell to save its history after its terminal is closed. */
const HANG_UP_MS = 10_000;

/** Codec for an exec command. Like Docker's StrSlice, it accepts a single string as a list with one element. */
const command: Codec<string[]> = {
  decode: (value, path) => (typeof value === 'string' ? [value] : texts.decode(value, path)),
  encode: texts.encode,
};

type Size = { width: number; height: number } | undefined;
const consoleSize: Codec<Size> = via(
  maybe(list(uint32)),
  (pair) => (pair?.length === 2 ? { height: pair[0] ?? 0, width: pair[1] ?? 0 } : undefined),
  (size) => size && [size.height, size.width],
);

const execCreate = struct<ExecConfig & { detachKeys: string; size: Size }>({
  cmd: ['Cmd', command as Codec<readonly string[]>],
  env: ['Env', texts as Codec<readonly string[]>],
  workingDir: ['WorkingDir', text],
  user: ['User', text],
  tty: ['Tty', flag],
  attachStdin: ['AttachStdin', flag],
  attachStdout: ['AttachStdout', flag],
  attachStderr: ['AttachStderr', flag],
  privileged: ['Privileged', flag],
  detachKeys: ['DetachKeys', text],
  size: ['ConsoleSize', consoleSize],
});

const execStart = struct<StartOptions>({
  detach: ['Detach', flag],
  tty: ['Tty', flag],
  size: ['ConsoleSize', consoleSize],
  hangsUp: ['HangUp', flag],
});

export function execRoutes(deps: Deps, execs: ExecTable): Route[] {
  return [
    ['POST /containers/{id}/exec', (call) => create(deps, execs, call)],
    ['POST /exec/{id}/start', async (call) => start(deps, execs, call, await startOptions(call))],
    // The WebSocket route is not in Docker's API. Browsers can attach to streams only over WebSocket.
    [
      'GET /exec/{id}/ws',
      (call) =>
        start(deps, execs, call, { ...TERMINAL, hangsUp: isTrue(call.query.get('hangup')) }),
    ],
    ['POST /exec/{id}/resize', (call) => resize(execs, call)],
    ['POST /exec/{id}/kill', (call) => kill(execs, call)],
    ['GET /exec/{id}/json', (call) => inspect(deps, execs, call)],
  ];
}

async function create(deps: Deps, execs: ExecTable, call: Call): Promise<Reply> {
  const { detachKeys, size, ...config } = execCreate.decode(await call.json(), '');
  if (config.cmd.length === 0) throw new HttpError(400, 'No exec command specified');
  const container = await findContainer(deps.runtime, call.params.id ?? '');
  requireRunning(container);
  await deps.files.checkUser(container.config, config.user, call.signal);
  detachKeysOf(detachKeys, config.tty);
  const exec = execs.add(container.config.id, config, detachKeys);
  exec.size = size;
  const action = `exec_create: ${commandLine(config)}`;
  const facts = { execID: exec.id, ...doneBy(call.caller) };
  deps.events.publish(containerEvent(container.config, action, facts));
  return json({ Id: exec.id }, 201);
}

/** Returns the command as events show it. Docker puts a space after the program even if it has no arguments. */
function commandLine({ cmd: [program, ...args] }: ExecConfig): string {
  return `${program} ${args.join(' ')}`;
}

function requireRunning({ config, state }: Awaited<ReturnType<typeof findContainer>>): void {
  if (state.status === 'paused') {
    throw new HttpError(
      409,
      `Container ${config.name} is paused, unpause the container before exec`,
    );
  }
  if (state.status !== 'running') {
    throw new HttpError(409, `container ${config.id} is not running`);
  }
}

type StartOptions = Readonly<{
  detach: boolean;
  tty: boolean;
  size: Size;
  /**
   * Whether to terminate the process when its client disconnects without sending the detach key sequence. Docker has no
   * such option. The docker CLI handles the detach keys itself and then disconnects, so by default the process must
   * keep running.
   */
  hangsUp: boolean;
}>;

const TERMINAL: StartOptions = { detach: false, tty: true, size: undefined, hangsUp: false };

const startOptions = async (call: Call): Promise<StartOptions> =>
  execStart.decode(await call.optionalJson(), '');

async function start(
  deps: Deps,
  execs: ExecTable,
  call: Call,
  options: StartOptions,
): Promise<Reply> {
  const exec = execs.get(call.params.id ?? '');
  const container = await findContainer(deps.runtime, exec.containerId);
  requireRunning(container);
  // The `Tty` field of the start request decides whether output is multiplexed, even if the process has a terminal.
  // dockerd does the same, and docker-py relies on it.
  const isFramed = !options.tty;
  const contentType = isFramed && call.api >= 42 ? MULTIPLEXED_STREAM : RAW_STREAM;
  if (exec.state !== 'created') {
    const reason = `exec command ${exec.id} ${exec.state === 'ended' ? 'has already run' : 'is already running'}`;
    if (options.detach) throw new HttpError(409, reason);
    // `compose watch` starts its execs twice, and fails on an error status. Docker reports the error in the stream.
    const line = new TextEncoder().encode(`${reason}\r\n`);
    return {
      kind: 'hijack',
      contentType,
      run: (duplex) => duplex.write(isFramed ? frame(1, line) : line),
    };
  }
  exec.state = 'starting';
  exec.size = options.size ?? exec.size;
  const action = `exec_start: ${commandLine(exec.config)}`;
  deps.events.publish(containerEvent(container.config, action, { execID: exec.id }));
  const ended = () =>
    deps.events.publish(
      containerEvent(container.config, 'exec_die', {
        execID: exec.id,
        exitCode: String(exec.exitCode ?? 0),
      }),
    );
  if (options.detach) {
    await begin(deps, exec);
    // Drain the output, because the process would block if nothing read it.
    drain(exec)
      .catch((error: unknown) =>
        deps.log.warn('detached exec failed', { exec: exec.id, error: messageOf(error) }),
      )
      .finally(ended);
    return empty(200);
  }
  return {
    kind: 'hijack',
    contentType,
    run: (duplex) => {
      const gone = options.hangsUp && exec.config.tty ? call.signal : undefined;
      return relayStreams(deps, exec, duplex, { isFramed, gone }, ended);
    },
  };
}

/** Starts the process. On failure, marks the exec as ended with the exit code that a shell would use. */
async function begin(deps: Deps, exec: Exec): Promise<ExecProcess> {
  const { containerId, config } = exec;
  let process: ExecProcess;
  try {
    process = await deps.runtime.exec(containerId, config, new AbortController().signal);
  } catch (error) {
    exec.state = 'ended';
    exec.exitCode = startFailureCode(messageOf(error), NOT_EXECUTABLE);
    throw error;
  }
  exec.process = process;
  exec.state = 'running';
  // A client without a terminal sends a size of 0 by 0.
  if (config.tty && exec.size !== undefined && exec.size.width > 0) {
    // Do not wait for the resize or fail on its error, because a short command may already have exited and its output
    // must still be delivered.
    process.resize(exec.size.width, exec.size.height).catch((error: unknown) => {
      deps.log.debug('failed to resize the exec terminal', {
        exec: exec.id,
        error: messageOf(error),
      });
    });
  }
  return process;
}

async function drain(exec: Exec): Promise<void> {
  const process = exec.process;
  if (process === undefined) return;
  for await (const _ of process.output());
  await finish(exec, process);
}

async function finish(exec: Exec, process: ExecProcess): Promise<void> {
  exec.exitCode = await process.wait();
  exec.state = 'ended';
}

/**
 * Copies data in both directions until the process exits or the client detaches. The exit code is recorded before the
 * connection closes. The optional signal `gone` aborts when the client disconnects, and the process then receives
 * SIGHUP.
 */
async function relayStreams(
  deps: Deps,
  exec: Exec,
  duplex: Duplex,
  { isFramed, gone }: Readonly<{ isFramed: boolean; gone: AbortSignal | undefined }>,
  ended: () => void,
): Promise<void> {
  const { attachStdin, attachStdout, attachStderr } = exec.config;
  const send = (stream: 1 | 2, data: Uint8Array) =>
    duplex.write(isFramed ? frame(stream, data) : data);
  let process: ExecProcess;
  try {
    process = await begin(deps, exec);
  } catch (error) {
    // The response has already started. The CLI prints this text and gets the exit code from inspect.
    const reason = messageOf(error);
    const message = isOutsideError('exec-prefix', reason)
      ? reason
      : `OCI runtime exec failed: ${reason}`;
    ended();
    await send(1, new TextEncoder().encode(`${message}\r\n`));
    return;
  }
  let isDetached = false;
  const detached = Promise.withResolvers<void>();
  const input = attachStdin ? forwardStdin(exec, process, duplex) : Promise.resolve(false);
  const inputEnded = input.then(
    (byKeys) => {
      isDetached = byKeys;
      if (byKeys) detached.resolve();
    },
    (error: unknown) =>
      deps.log.debug('exec stdin stream failed', { exec: exec.id, error: messageOf(error) }),
  );
  if (gone !== undefined) {
    // A terminal's input ends only when its client leaves. If the process is not reading input, only `gone` reveals the
    // disconnect.
    Promise.race(attachStdin ? [inputEnded, aborted(gone)] : [aborted(gone)])
      .then(() => (isDetached || exec.state === 'ended' ? undefined : hangUp(deps, process)))
      .catch((error: unknown) =>
        deps.log.warn('failed to terminate an exec after its client disconnected', {
          exec: exec.id,
          error: messageOf(error),
        }),
      );
  }
  const copy = async () => {
    for await (const { stream, data } of process.output()) {
      // The process keeps running, and its output is discarded.
      if (isDetached) break;
      if (stream === 1 ? attachStdout : attachStderr) await send(stream, data);
    }
    await finish(exec, process);
  };
  const copied = copy().finally(() => {
    exec.state = 'ended';
    ended();
  });
  // The process also keeps running if the client disconnects, because the docker CLI detaches by simply closing the
  // connection.
  await Promise.race([copied, detached.promise]);
}

/** Forwards the client's input to the process. Returns true if the client detached with the key sequence. */
async function forwardStdin(exec: Exec, process: ExecProcess, duplex: Duplex): Promise<boolean> {
  const keys = detachKeysOf(exec.detachKeys, exec.config.tty);
  if (await forwardInput(process, duplex.input(), keys)) return true;
  // Closing the input of a terminal would close the terminal itself.
  if (!exec.config.tty) await process.closeStdin();
  return false;
}

/** Sends SIGHUP as a closed terminal does, and kills the process if it ignores the signal. */
async function hangUp({ clock }: Deps, process: ExecProcess): Promise<void> {
  const over = new AbortController();
  const end = process.wait().finally(() => over.abort());
  await process.kill(SIGHUP);
  await sleepOrAbort(clock, HANG_UP_MS, over.signal);
  if (!over.signal.aborted) await process.kill(SIGKILL);
  await end;
}

async function kill(execs: ExecTable, call: Call): Promise<Reply> {
  const exec = execs.get(call.params.id ?? '');
  const word = call.query.get('signal') || 'KILL';
  const signal = signalNumber(word);
  if (signal === undefined) throw new HttpError(400, `invalid signal: ${word}`);
  if (exec.state !== 'running') throw new HttpError(409, `exec instance ${exec.id} is not running`);
  await exec.process?.kill(signal);
  return empty(204);
}

async function resize(execs: ExecTable, call: Call): Promise<Reply> {
  const exec = execs.get(call.params.id ?? '');
  const wanted = terminalSize(call.query);
  exec.size = wanted;
  // The CLI sends the resize and start requests concurrently. If the resize arrives first, the stored size is applied
  // when the process starts.
  if (exec.state === 'running') await exec.process?.resize(wanted.width, wanted.height);
  return empty(200);
}

async function inspect(deps: Deps, execs: ExecTable, call: Call): Promise<Reply> {
  const exec = execs.get(call.params.id ?? '');
  if ((await deps.runtime.get(exec.containerId)) !== undefined) return json(execJson(exec));
  throw new HttpError(404, `No such exec instance: ${exec.id}`);
}

function execJson(exec: Exec) {
  const [entrypoint = '', ...args] = exec.config.cmd;
  return {
    ID: exec.id,
    // Clients start polling as soon as the start request returns, and treat `Running: false` as meaning that the
    // process has exited.
    Running: exec.state === 'starting' || exec.state === 'running',
    ExitCode: exec.exitCode ?? null,
    ProcessConfig: {
      tty: exec.config.tty,
      entrypoint,
      arguments: args,
      privileged: exec.config.privileged,
      ...(exec.config.user !== '' && { user: exec.config.user }),
    },
    OpenStdin: exec.config.attachStdin,
    OpenStderr: exec.config.attachStderr,
    OpenStdout: exec.config.attachStdout,
    CanRemove: false,
    ContainerID: exec.containerId,
    DetachKeys:
      exec.detachKeys === ''
        ? ''
        : Buffer.from(detachKeysOf(exec.detachKeys, true)).toString('base64'),
    Pid: exec.process?.pid ?? 0,
  };
}
