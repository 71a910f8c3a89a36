import type { Duplex } from 'node:stream';
import type { WorkerRecord } from '../../../../shared/gen/buildkit/common.ts';
import { ControlService, type UsageRecord } from '../../../../shared/gen/buildkit/control.ts';
import type { Builder, CacheRecord } from '../../../builder/types.ts';
import type { Builds } from '../builds.ts';
import type { BuildHistory } from '../history/build-history.ts';
import { timestamp } from '../progress-log.ts';
import { parseUsageFilters, pruneRequestOf } from '../usage-filters.ts';
import { type Route, serverStream, tunnel, unary } from './grpc-service.ts';

export type ControlServiceDeps = Readonly<{
  builds: Builds;
  history: BuildHistory;
  builder: Builder | undefined;
  worker: WorkerRecord;
  /** Accepts a session whose connection is tunneled through a gRPC call. */
  acceptSession: (headers: Readonly<Record<string, readonly string[]>>, connection: Duplex) => void;
  now: () => number;
}>;

const TIME_HEADER = 'buildkit-current-timestamp';
const SESSION_HEADER = 'x-docker-expose-session-';

export function controlService(deps: ControlServiceDeps): readonly Route[] {
  const { builds, history, builder, worker } = deps;
  return [
    unary(ControlService.solve, async (request, { signal }) => ({
      exporterResponse: await builds.run(request, signal),
    })),
    serverStream(ControlService.status, ({ ref }, { signal }) => builds.watch(ref, signal)),
    unary(ControlService.listWorkers, async () => ({ records: [worker] })),
    unary(ControlService.info, async () => ({ buildkitVersion: worker.buildkitVersion })),
    unary(ControlService.diskUsage, async ({ filter }) => {
      const matches = parseUsageFilters(filter);
      const records = (await builder?.usage()) ?? [];
      return { records: records.filter(matches).map(usageOf) };
    }),
    serverStream(ControlService.prune, async function* (request) {
      const removed = (await builder?.prune(pruneRequestOf(request, deps.now()))) ?? [];
      yield* removed.map(usageOf);
    }),
    serverStream(ControlService.listenBuildHistory, (request, { signal, tell }) => {
      // Clients use the server's time to calculate how long a build has been running.
      tell(TIME_HEADER, new Date(deps.now()).toISOString());
      return history.listen(request, signal);
    }),
    unary(ControlService.updateBuildHistory, async (request) => {
      await history.update(request);
      return {};
    }),
    tunnel(ControlService.session, (all, connection) => {
      const own = Object.entries(all).filter(([name]) => name.startsWith(SESSION_HEADER));
      // Repeated headers arrive joined by commas. Splitting them is safe, because session header values never contain a
      // comma.
      const headers = own.map(([name, value]) => [name, String(value).split(/, */)]);
      deps.acceptSession(Object.fromEntries(headers), connection);
    }),
  ];
}

function usageOf(record: CacheRecord): UsageRecord {
  return {
    id: record.id,
    mutable: record.kind === 'exec.cachemount',
    inUse: record.isInUse,
    size: record.sizeBytes,
    parent: '',
    createdAt: timestamp(record.createdMs),
    lastUsedAt: timestamp(record.lastUsedMs),
    usageCount: record.useCount,
    description: record.description,
    recordType: record.kind,
    shared: record.isShared,
    parents: [...record.parents],
  };
}
