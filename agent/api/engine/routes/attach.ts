import { frame } from '../../../../shared/docker/stream-frames.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { PRE_START_STEP_LABEL } from '../../../../shared/labels/names.ts';
import { ONE_OFF_STEP } from '../../../../shared/model/service/one-off.ts';
import { containerEvent, doneBy } from '../../../containers/events/container-events.ts';
import type {
  AttachedStreams,
  ContainerConfig,
  StreamChoice,
} from '../../../containers/runtime/types.ts';
import {
  type Call,
  type Duplex,
  empty,
  HttpError,
  isTrue,
  MULTIPLEXED_STREAM,
  RAW_STREAM,
  type Reply,
} from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { detachKeys, forwardInput } from '../streams/detach-keys.ts';
import { terminalSize } from './common.ts';
import { findContainer } from './find-container.ts';
import { containerChunks } from './logs.ts';

type Deps = Pick<EngineDeps, 'events' | 'log' | 'runtime'>;

/** Routes for attaching to a container's main process and resizing its terminal. */
export function attachRoutes(deps: Deps): Route[] {
  return [
    ['POST /containers/{id}/attach', (call) => attach(deps, call, true)],
    // WebSocket has its own framing, so stdout and stderr are merged into one stream.
    ['GET /containers/{id}/attach/ws', (call) => attach(deps, call, false)],
    ['POST /containers/{id}/resize', (call) => resize(deps, call)],
  ];
}

type Session = Readonly<{
  config: ContainerConfig;
  isFramed: boolean;
  /** Whether to send the existing log before the live output. */
  logs: boolean;
  streams: AttachedStreams | undefined;
  choice: StreamChoice;
  keys: readonly number[];
  /** Aborted when the client detaches or the session ends. */
  leaving: AbortController;
}>;

async function attach(deps: Deps, call: Call, canMultiplex: boolean): Promise<Reply> {
  const { config, state } = await findContainer(deps.runtime, call.params.id ?? '');
  if (state.status === 'paused') {
    throw new HttpError(
      409,
      `container ${config.id} is paused, unpause the container before attach`,
    );
  }
  const flag = (name: string) => isTrue(call.query.get(name));
  const keys = detachKeys(call.query.get('detachKeys') ?? '', config.tty);
  const isOneOff = config.labels[PRE_START_STEP_LABEL] === String(ONE_OFF_STEP);
  const stdinOnce = !config.tty && (isOneOff || config.standalone?.config.StdinOnce === true);
  const choice = {
    stdin: flag('stdin') && config.openStdin,
    stdout: flag('stdout'),
    stderr: flag('stderr') && !config.tty,
    stdinOnce,
  };
  const leaving = new AbortController();
  const signal = AbortSignal.any([call.signal, leaving.signal]);
  // Attach before responding, because the client starts the container as soon as it has the response.
  const streams = flag('stream') ? await deps.runtime.attach(config.id, choice, signal) : undefined;
  deps.events.publish(containerEvent(config, 'attach', doneBy(call.caller)));
  const isFramed = canMultiplex && !config.tty;
  const session = { config, isFramed, logs: flag('logs'), streams, choice, keys, leaving };
  return {
    kind: 'hijack',
    contentType: isFramed && call.api >= 42 ? MULTIPLEXED_STREAM : RAW_STREAM,
    run: (duplex) => relayStreams(deps, session, duplex, signal),
  };
}

async function relayStreams(
  deps: Deps,
  session: Session,
  duplex: Duplex,
  signal: AbortSignal,
): Promise<void> {
  const { config, isFramed, logs, streams, choice, leaving } = session;
  try {
    if (logs) await printLog(deps, session, duplex, signal);
    if (streams === undefined) return;
    if (choice.stdin) {
      forwardStdin(deps, session, streams, duplex).catch((error: unknown) =>
        deps.log.debug('container stdin stream failed', { id: config.id, error: messageOf(error) }),
      );
    }
    for await (const { stream, data } of streams.output()) {
      await duplex.write(isFramed ? frame(stream, data) : data);
    }
  } finally {
    leaving.abort();
  }
}

async function printLog(
  deps: Deps,
  { config, isFramed, choice, streams }: Session,
  duplex: Duplex,
  signal: AbortSignal,
): Promise<void> {
  const { stdout, stderr } = choice;
  const untilMs = streams?.attachedAtMs ?? 0;
  const query = { stdout, stderr, follow: false, tail: -1, sinceMs: 0, untilMs };
  const lines = deps.runtime.logs(config.id, query, signal);
  const plain = { timestamps: false, details: '' };
  for await (const chunk of containerChunks(lines, plain, !isFramed, signal)) {
    await duplex.write(chunk);
  }
}

/**
 * Forwards the client's input until it ends or the client detaches. With StdinOnce, the end of the input closes the
 * process's stdin. Otherwise it only ends this client's session.
 */
async function forwardStdin(
  deps: Deps,
  { config, choice, keys, leaving }: Session,
  streams: AttachedStreams,
  duplex: Duplex,
): Promise<void> {
  const isDetached = await forwardInput(streams, duplex.input(), keys);
  if (isDetached) deps.events.publish(containerEvent(config, 'detach'));
  if (!isDetached && choice.stdinOnce === true) await streams.closeStdin();
  else leaving.abort();
}

/**
 * Docker also rejects a resize before the first start. Shoal stores that size and uses it as the terminal's initial
 * size.
 */
async function resize(deps: Deps, call: Call): Promise<Reply> {
  const { config, state } = await findContainer(deps.runtime, call.params.id ?? '');
  if (state.status === 'exited') throw new HttpError(409, `container ${config.id} is not running`);
  const { width, height } = terminalSize(call.query);
  if (width > 0 && height > 0) {
    await deps.runtime.resize(config.id, width, height);
    const size = { height: String(height), width: String(width) };
    deps.events.publish(containerEvent(config, 'resize', size));
  }
  return empty(200);
}
