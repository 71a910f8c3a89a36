import type { Conditions } from './conditions.ts';

export type Server = Omit<Conditions, 'rate'>;

/** Kinds of application servers. */
export const SERVERS = {
  'one worker': { cpuMs: 150, isUniform: true, filesPerPage: 4 },
  'one worker, no files': { cpuMs: 100, isUniform: true },
  'one worker, slow pages': { cpuMs: 500, isUniform: true, filesPerPage: 4 },
  'eight workers': { cpuMs: 300, workers: 8, filesPerPage: 4 },
  'file server': { cpuMs: 150, isUniform: true, workers: 5, filesPerPage: 4, hasFileServer: true },
  'internal pool': { cpuMs: 100, isUniform: true, workers: 2, queuesInternally: true },
  'event loop': { cpuMs: 10, isUniform: true, dependencyMs: 200 },
  'shared CPU': { cpuMs: 300, isUniform: true, workers: 1000, sharesCpu: true, filesPerPage: 4 },
  'shared CPU, few threads': {
    cpuMs: 150,
    isUniform: true,
    workers: 8,
    sharesCpu: true,
    filesPerPage: 4,
    hasFileServer: true,
  },
  'shared CPU, quick pages': {
    cpuMs: 50,
    isUniform: true,
    workers: 5,
    sharesCpu: true,
    filesPerPage: 3,
    hasFileServer: true,
  },
} satisfies Record<string, Server>;

/** Handles thousands of requests at once. */
export const ASYNCHRONOUS: Server = { cpuMs: 0.01, dependencyMs: 200, filesPerPage: 1 };

/** Returns the pages per second that one task can serve. */
export function capacityOf(server: Server): number {
  const { cpuMs, workers = 1, sharesCpu, filesPerPage = 0, hasFileServer } = server;
  return (1000 * (sharesCpu ? 1 : workers)) / (cpuMs + (hasFileServer ? 0 : 2 * filesPerPage));
}
