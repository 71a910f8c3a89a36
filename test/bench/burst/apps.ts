/** A real server with one kind of page. `servers/start.sh` starts it. */
export type App = Readonly<{
  server: 'gunicorn' | 'gthread' | 'php' | 'node' | 'puma' | 'go';
  /** Number of pages that a task works on at once. */
  workers: number;
  /** Time for which a page waits, as for a database. */
  waitMs: number;
  /** CPU time that a page uses. */
  cpuMs: number;
  /** CPU limit of a task. Only apps that compute have one. */
  cpus?: number;
  /** Whether a job beside the pages computes all the time. */
  hasBackgroundJob?: boolean;
}>;

const WAITS = { waitMs: 100, cpuMs: 0 };
const COMPUTES = { waitMs: 0, cpuMs: 12, cpus: 0.15 };

export const APPS = {
  // With 100 ms, a page that waits for one other page would just miss the target, and the need would depend on that margin.
  gunicorn: { ...WAITS, server: 'gunicorn', workers: 1, waitMs: 80 },
  'gunicorn-500ms': { ...WAITS, server: 'gunicorn', workers: 1, waitMs: 500 },
  'gunicorn-cpu': { ...COMPUTES, server: 'gunicorn', workers: 1 },
  gthread: { ...WAITS, server: 'gthread', workers: 8 },
  'gthread-cpu': { ...COMPUTES, server: 'gthread', workers: 8 },
  php: { ...WAITS, server: 'php', workers: 2 },
  'php-cpu': { ...COMPUTES, server: 'php', workers: 5, cpuMs: 8, cpus: 0.1 },
  'php-cpu-50': { ...COMPUTES, server: 'php', workers: 50, cpuMs: 8, cpus: 0.1 },
  // The wait is just below the README's latency target.
  node: { ...WAITS, server: 'node', workers: Infinity, waitMs: 180 },
  'node-pool': { ...WAITS, server: 'node', workers: 2 },
  'node-cpu': { ...COMPUTES, server: 'node', workers: 1 },
  puma: { ...WAITS, server: 'puma', workers: 2 },
  'puma-cpu': { ...COMPUTES, server: 'puma', workers: 5 },
  'go-pool': { ...WAITS, server: 'go', workers: 2 },
  'go-cpu': { ...COMPUTES, server: 'go', workers: 1000 },
  'go-background': {
    ...WAITS,
    server: 'go',
    workers: Infinity,
    cpus: 0.15,
    hasBackgroundJob: true,
  },
} as const satisfies Record<string, App>;

export type AppName = keyof typeof APPS;

export function environmentOf(name: AppName, delayS: number): string[] {
  const { server, workers, waitMs, cpuMs, hasBackgroundJob = false }: App = APPS[name];
  const values = { SERVER: server, WORKERS: workers, WAIT_MS: waitMs, CPU_MS: cpuMs };
  return Object.entries({ ...values, BACKGROUND_JOB: hasBackgroundJob, DELAY_S: delayS }).map(
    ([key, value]) => `${key}=${value}`,
  );
}

export function cpuLimitOf(name: AppName): number | undefined {
  const app: App = APPS[name];
  return app.cpus;
}
