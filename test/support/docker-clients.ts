import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TEST_CACHE, TEST_PROGRAMS } from './programs.ts';

/** The sets of clients that `docker-clients.sh` fetches. */
export type ClientSet = 'current' | 'oldest';

/** Returns PATH with the docker CLI of a set and the other fetched programs in front. */
export function clientPath(set: ClientSet): string {
  return `${join(TEST_CACHE, 'docker-clients', set, 'bin')}:${TEST_PROGRAMS}:${process.env.PATH}`;
}

/** Creates a client configuration in `directory`, and returns the variables that select the CLI, buildx and compose of a set. */
export function clientEnvironment(
  set: ClientSet,
  directory: string,
): { PATH: string; DOCKER_CONFIG: string } {
  const cliPluginsExtraDirs = [join(TEST_CACHE, 'docker-clients', set, 'plugins')];
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'config.json'), JSON.stringify({ cliPluginsExtraDirs }));
  return { PATH: clientPath(set), DOCKER_CONFIG: directory };
}
