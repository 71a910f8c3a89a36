import { within } from '../../../shared/async/within.ts';
import type { Clock } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { SIGKILL, SIGTERM, signalNumber } from '../../../shared/model/container/signal.ts';
import type { OomCause, Runtime } from '../runtime/types.ts';

/** How long to wait after SIGKILL. A process that is still alive then is reported as stuck in the kernel. */
const KILL_WAIT_MS = 10_000;
/** Docker's default grace period. */
const GRACE_MS = 10_000;
const SLOW_STOP_MS = 2_000;

/** The exit status of a process. */
export type Outcome = Readonly<{
  exitCode: number;
  oomKilled: boolean;
  oomCause?: OomCause;
  error?: string;
  isHostShutdown?: boolean;
}>;

export type Stop = Readonly<{
  containerId: string;
  /** The signal to send. If empty, the container's configured signal is used. */
  stopSignal: string;
  /** Time until SIGKILL. Undefined uses the container's configured value, and a negative value waits forever. */
  graceMs?: number;
  /** Settles when the process has exited. */
  exit: Promise<Outcome>;
  /** Called if the process still runs two seconds after the signal, and the grace period has not ended. */
  onSlow?: (graceMs: number, signal: number) => void;
  /** Called before SIGKILL if the process has outlasted `signal`, its stop signal. */
  beforeKill?: (signal: number) => void;
}>;

/** Sends the stop signal, waits for the grace period, and then sends SIGKILL. */
export async function stopContainer(
  {
    runtime,
    clock,
    log,
  }: Readonly<{ runtime: Pick<Runtime, 'kill' | 'wait' | 'get'>; clock: Clock; log: Log }>,
  stop: Stop,
): Promise<Outcome> {
  const { containerId, exit } = stop;
  const config = (await runtime.get(containerId))?.config;
  // Like Docker, fall back to SIGTERM if the image names an unknown signal.
  const signal = signalNumber(stop.stopSignal || config?.stopSignal || '') ?? SIGTERM;
  await runtime.kill(containerId, signal);
  const graceMs = stop.graceMs ?? config?.stopGraceMs ?? GRACE_MS;
  if (graceMs < 0) return exit;
  const hasExited = within(clock, graceMs, exit);
  if (stop.onSlow && graceMs > SLOW_STOP_MS && !(await within(clock, SLOW_STOP_MS, hasExited)))
    stop.onSlow(graceMs, signal);
  if (await hasExited) return exit;
  if (signal !== SIGKILL) stop.beforeKill?.(signal);
  await runtime.kill(containerId, SIGKILL);
  if (await within(clock, KILL_WAIT_MS, exit)) return exit;
  log.error('container did not exit after SIGKILL', { container: containerId });
  throw new ShoalError(
    'internal',
    'container did not exit after SIGKILL: its process is stuck in the kernel',
  );
}
