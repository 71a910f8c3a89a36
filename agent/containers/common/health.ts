import { within } from '../../../shared/async/within.ts';
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { nsToMs } from '../../../shared/docker/units.ts';
import type { Healthcheck } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Runtime } from '../runtime/types.ts';
import { execInContainer } from './exec-in-container.ts';
import type { HealthStore } from './health-store.ts';

export type Health = Readonly<{ healthy: boolean; output: string }>;

// Docker's defaults.
const INTERVAL_MS = 30_000;
const TIMEOUT_MS = 30_000;
const START_INTERVAL_MS = 5_000;
const RETRIES = 3;
const OUTPUT_BYTES = 4096;
/** The pause between early probes is half the time since the first one, within these limits. */
const EARLY_PAUSE = { minMs: 250, maxMs: START_INTERVAL_MS };
const SHORT_INTERVAL_MS = 1_000;

export type Probe = Readonly<{ ok: boolean; output: string; exitCode: number }>;
export type HealthState = Readonly<{
  healthy: boolean;
  /** Whether the container was declared unhealthy and has not recovered since. */
  unhealthy?: boolean;
  failures: number;
  startedAtMs: number;
}>;

/**
 * Returns the state after a probe, and a verdict if the health status changed. A container becomes healthy on the first
 * success and unhealthy after `retries` consecutive failures. Failures in the start period do not count until the
 * container has been healthy once.
 */
export function afterProbe(
  state: HealthState,
  probe: Probe,
  check: Healthcheck,
  nowMs: number,
): { state: HealthState; verdict: Health | undefined } {
  if (probe.ok) {
    const verdict = state.healthy ? undefined : { healthy: true, output: probe.output.trim() };
    return { state: { ...state, healthy: true, unhealthy: false, failures: 0 }, verdict };
  }
  const failures = isStarting(state, check, nowMs) ? 0 : state.failures + 1;
  if (state.unhealthy || failures < (check.retries || RETRIES)) {
    return { state: { ...state, failures }, verdict: undefined };
  }
  return {
    state: { ...state, healthy: false, unhealthy: true, failures },
    verdict: { healthy: false, output: probe.output.trim() },
  };
}

function isStarting(state: HealthState, check: Healthcheck, nowMs: number): boolean {
  const isNew = !state.healthy && !state.unhealthy;
  return isNew && nowMs - state.startedAtMs < nsToMs(check.startPeriodNs);
}

/**
 * Yields the health status changes of a running container.
 *
 * A container without a health check is reported as healthy once, after `up` resolves. If checks are disabled with
 * `NONE`, it is reported as healthy immediately. The generator ends when `signal` aborts. It also ends after the first
 * unhealthy result, unless `goesOn` is set.
 */
export async function* monitorHealth(options: {
  runtime: Pick<Runtime, 'exec' | 'get'>;
  clock: Clock;
  containerId: string;
  check: Healthcheck | undefined;
  /** Resolves when the container is ready or the signal aborts. */
  up: () => Promise<void>;
  /**
   * If given, additional probes run from the time it resolves until the first verdict. Their failures do not count. It
   * must resolve when the signal aborts. A check with a start interval or a short interval gets no additional probes.
   */
  probesEarlyAfter?: () => Promise<void>;
  /** Called after each failed probe, before its verdict is yielded. */
  onFailure?: (output: string, isUnhealthy: boolean) => Promise<void>;
  goesOn?: boolean;
  book: HealthStore;
  signal: AbortSignal;
}): AsyncGenerator<Health> {
  const { clock, signal, book, containerId } = options;
  const check = options.check;
  const cmd = check === undefined ? undefined : commandOf(check.test);
  if (check === undefined || cmd === undefined) {
    if (check?.test[0] !== 'NONE') await options.up();
    if (signal.aborted) return;
    yield { healthy: true, output: '' };
    return;
  }
  book.begin(containerId, check);
  let state: HealthState = { healthy: false, failures: 0, startedAtMs: clock.monotonicMs() };
  const hasOwnPace =
    (check.startIntervalNs > 0 && check.startPeriodNs > 0) ||
    (check.intervalNs > 0 && nsToMs(check.intervalNs) <= SHORT_INTERVAL_MS && !check.startPeriodNs);
  const early = hasOwnPace ? undefined : options.probesEarlyAfter?.();
  let firstEarlyAtMs: number | undefined;
  let dueMs: number | undefined;
  while (!signal.aborted) {
    const intervalMs = isStarting(state, check, clock.monotonicMs())
      ? nsToMs(check.startIntervalNs) || START_INTERVAL_MS
      : nsToMs(check.intervalNs) || INTERVAL_MS;
    dueMs ??= clock.monotonicMs() + intervalMs;
    let pauseMs = Number.POSITIVE_INFINITY;
    if (early && statusOf(state) === 'starting') {
      if (firstEarlyAtMs !== undefined)
        pauseMs = earlyPauseMs(clock.monotonicMs() - firstEarlyAtMs);
      else if (await within(clock, Math.max(0, dueMs - clock.monotonicMs()), early)) {
        firstEarlyAtMs = clock.monotonicMs();
        pauseMs = 0;
      }
    }
    const leftMs = Math.max(0, dueMs - clock.monotonicMs());
    const isEarly = pauseMs < leftMs;
    await sleepOrAbort(clock, Math.min(pauseMs, leftMs), signal);
    if (signal.aborted) return;
    if (!isEarly) dueMs = undefined;
    if ((await options.runtime.get(containerId))?.state.status === 'paused') continue;
    const startedAtMs = clock.now();
    const probe = await runProbe(
      options.runtime,
      clock,
      containerId,
      cmd,
      nsToMs(check.timeoutNs) || TIMEOUT_MS,
      signal,
    );
    if (signal.aborted) return;
    const next =
      isEarly && !probe.ok
        ? { state, verdict: undefined }
        : afterProbe(state, probe, check, clock.monotonicMs());
    state = next.state;
    const { exitCode, output } = probe;
    book.record(
      containerId,
      { startedAtMs, endedAtMs: clock.now(), exitCode, output },
      { status: statusOf(state), failingStreak: state.failures },
    );
    if (!probe.ok) await options.onFailure?.(output, state.unhealthy === true);
    if (next.verdict !== undefined) yield next.verdict;
    if (next.verdict?.healthy === false && !options.goesOn) return;
  }
}

function earlyPauseMs(sinceFirstMs: number): number {
  return Math.min(EARLY_PAUSE.maxMs, Math.max(EARLY_PAUSE.minMs, sinceFirstMs / 2));
}

function statusOf({ healthy, unhealthy }: HealthState): 'starting' | 'healthy' | 'unhealthy' {
  if (unhealthy) return 'unhealthy';
  return healthy ? 'healthy' : 'starting';
}

/** Returns the probe command, or undefined for `["NONE"]` or an empty test. `CMD-SHELL` runs through the shell. */
function commandOf(test: readonly string[]): readonly string[] | undefined {
  const [kind, ...rest] = test;
  if (kind === 'CMD' && rest.length > 0) return rest;
  if (kind === 'CMD-SHELL' && rest[0] !== undefined) return ['/bin/sh', '-c', rest[0]];
  return undefined;
}

async function runProbe(
  runtime: Pick<Runtime, 'exec' | 'get'>,
  clock: Clock,
  containerId: string,
  cmd: readonly string[],
  timeoutMs: number,
  signal: AbortSignal,
): Promise<Probe> {
  const limits = { timeoutMs, outputBytes: OUTPUT_BYTES };
  const execution = await execInContainer({ runtime, clock }, containerId, cmd, limits, signal);
  if (execution.kind === 'failed') return { ok: false, output: execution.message, exitCode: -1 };
  if (execution.kind === 'late') {
    const output = `Health check exceeded timeout (${timeoutMs} ms)`;
    return { ok: false, output, exitCode: -1 };
  }
  return { ok: execution.exitCode === 0, output: execution.output, exitCode: execution.exitCode };
}
