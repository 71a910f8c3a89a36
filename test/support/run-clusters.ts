import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';

const CREATING_COMMANDS = ['up', 'add', 'disk'];

/**
 * Runs a command of `deploy/local-cluster`, and keeps an entry in $SHOAL_TEST_CLUSTERS for as long as the cluster can exist.
 * At its end, `run.sh` removes the clusters in that directory, and leaves those of concurrent runs alone.
 */
export async function trackCluster<T>(
  name: string,
  command: string,
  run: () => Promise<T>,
): Promise<T> {
  const directory = process.env.SHOAL_TEST_CLUSTERS;
  if (directory === undefined) return run();
  const entry = join(directory, name);
  if (CREATING_COMMANDS.includes(command)) mkdirSync(entry, { recursive: true });
  const result = await run();
  if (command === 'down') rmSync(entry, { recursive: true, force: true });
  return result;
}
