import { setTimeout as sleep } from 'node:timers/promises';
import type { ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { type ServiceState, serviceState } from '../service-state.ts';
import { lastOutput } from './service-logs.ts';

const POLL_MS = 300;
/** How long a task may listen only on other ports than its route's. Some servers open a management port first. */
const WRONG_PORT_MS = 60_000;

export type WatchOptions = Readonly<{
  withinMs: number;
  signal: AbortSignal;
  /** The services that were just updated. A rollback of one of them counts as a failure. */
  updated: ReadonlySet<string>;
  /** The services whose failure does not stop the wait. */
  optional?: ReadonlySet<string>;
}>;

/**
 * Polls the services until `isOver` returns true, and shows their progress on a terminal. Throws if a service fails or
 * if `withinMs` elapses.
 */
export async function watchServices(
  engine: Engine,
  names: readonly string[],
  { withinMs, signal, updated, optional }: WatchOptions,
  isOver: (states: ReadonlyMap<string, ServiceState>) => boolean,
): Promise<void> {
  const end = performance.now() + withinMs;
  const isShown = process.stderr.isTTY;
  const notices = new Map<string, string>();
  const wrongPortSinceMs = new Map<string, number>();
  try {
    for (;;) {
      const states = await statesOf(engine, names);
      const back = [...states.values()].find(
        (each) => each.rollbackReason && updated.has(each.name),
      );
      if (back) throw new Error(`${back.name}: the update was rolled back: ${back.rollbackReason}`);
      if (isOver(states)) return;
      const open = [...states.values()].filter(
        (each) => !(each.reached.healthy && each.isListening),
      );
      const line = open.map(({ name, text }) => `${name} ${text}`).join(', ');
      if (isShown)
        process.stderr.write(`\r${line.slice(0, (process.stderr.columns ?? 80) - 1)}\x1b[K`);
      for (const { name, notice } of open) {
        if (notice === undefined || notices.get(name) === notice) continue;
        notices.set(name, notice);
        process.stderr.write(`${isShown ? '\r\x1b[K' : ''}${name}: ${printable(notice)}\n`);
      }
      const failed = open.find(
        ({ name, failure }) => failure !== undefined && !optional?.has(name),
      );
      if (failed) {
        const output = failed.failedTask ? await lastOutput(engine, failed.failedTask) : [];
        throw new Error([`${failed.name}: ${failed.failure}`, ...output].join('\n'));
      }
      for (const { name, wrongPort } of states.values()) {
        const sinceMs = wrongPortSinceMs.get(name) ?? performance.now();
        if (wrongPort === undefined) wrongPortSinceMs.delete(name);
        else if (performance.now() - sinceMs < WRONG_PORT_MS) wrongPortSinceMs.set(name, sinceMs);
        else throw new Error(`${name}: ${wrongPort}`);
      }
      if (performance.now() > end) {
        const why = open.map(
          ({ name, text, lastError }) => `${name}: ${text}${lastError ? `: ${lastError}` : ''}`,
        );
        throw new Error(`services not ready after ${withinMs / 1000} s:\n${why.join('\n')}`);
      }
      await sleep(POLL_MS, undefined, { signal });
    }
  } finally {
    if (isShown) process.stderr.write('\r\x1b[K');
  }
}

async function statesOf(
  engine: Engine,
  names: readonly string[],
): Promise<ReadonlyMap<string, ServiceState>> {
  if (names.length === 0) return new Map();
  const all = await engine.get<ServiceJson[]>('/services?status=true', { name: names });
  // The API's `name` filter also matches prefixes, so keep only exact matches.
  const services = all.filter(({ Spec }) => names.includes(Spec.Name));
  const gone = names.find((name) => !services.some(({ Spec }) => Spec.Name === name));
  if (gone !== undefined)
    throw new Error(`service ${gone} was removed while waiting for its tasks`);
  const tasks = await engine.get<TaskJson[]>('/tasks', {
    service: services.map(({ ID }) => ID),
    '_up-to-date': ['true'],
  });
  return new Map(services.map((service) => [service.Spec.Name, serviceState(service, tasks)]));
}

/** Calls `run` with a signal that the first Ctrl-C aborts. A second Ctrl-C terminates the process. */
export async function interruptible<T>(run: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const stop = new AbortController();
  const abort = () => stop.abort();
  process.once('SIGINT', abort);
  process.once('SIGTERM', abort);
  try {
    return await run(stop.signal);
  } catch (error) {
    if (!stop.signal.aborted) throw error;
    process.exitCode = 130;
    throw new Error(
      'interrupted: completed steps were not rolled back. Run the same command again to resume',
      {
        cause: error,
      },
    );
  } finally {
    process.off('SIGINT', abort);
    process.off('SIGTERM', abort);
  }
}
