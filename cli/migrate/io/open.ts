import { createHash } from 'node:crypto';
import { NoDaemonError } from '../../engine/io/connection.ts';
import { Engine } from '../../engine/io/engine.ts';
import { retryRequest } from '../../follow/io/repeat.ts';
import { untilStopped } from '../../output/io/until-stopped.ts';
import { plan } from '../plan.ts';
import type { Options, Plan } from '../plan-types.ts';
import { type RollbackItem, rollback } from '../rollback.ts';
import { traefikRoutes } from '../traefik-routes.ts';
import { Migration } from './run.ts';
import { runRollback } from './run-rollback.ts';
import { readDockerSnapshot } from './source.ts';
import { readShoalSnapshot } from './target.ts';

type Version = Readonly<{ Platform?: Readonly<{ Name?: string }> }>;

const STOPPING = {
  note: 'interrupted: restarting the Docker services and containers whose migration is incomplete',
  reason: 'interrupted: run the same command again to resume',
};

const digest = (text: string) => createHash('sha256').update(text).digest('hex').slice(0, 16);

/** Takes one snapshot each of Docker and Shoal, and returns the migration operations. `address` is Docker's socket. */
export async function openMigration(engine: Engine, address: string) {
  const from = new Engine(address, false, '');
  const { Platform } = await from.get<Version>('/version').catch((error: unknown) => {
    if (!(error instanceof NoDaemonError)) throw error;
    throw new Error(`cannot connect to Docker at ${address}: is the daemon running?`, {
      cause: error,
    });
  });
  if (Platform?.Name?.startsWith('Shoal')) {
    throw new Error(`${address} is a Shoal daemon: --from must be the address of a Docker daemon`);
  }
  from.useRetries(retryRequest, true);
  const old = await readDockerSnapshot(from);
  const now = await readShoalSnapshot(engine, old);
  const engines = { from, engine };
  return {
    plan: (options: Omit<Options, 'digest'>): Plan => plan(old, now, { ...options, digest }),
    traefik: (only: readonly string[]) => traefikRoutes(old, only),
    run: (migrationPlan: Plan) =>
      untilStopped(STOPPING, async (signal) => {
        const failures = await new Migration(engines, old, signal).run(migrationPlan);
        if (failures > 0) {
          throw new Error(
            `failed to migrate ${failures} object(s): fix the errors above and run the same command again`,
          );
        }
      }),
    rollback: (only: readonly string[]): RollbackItem[] => rollback(old, now, only),
    runRollback: (returns: readonly RollbackItem[]) =>
      untilStopped(STOPPING, (signal) => runRollback(engines, returns, signal)),
  };
}
