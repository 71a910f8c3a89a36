import { existsSync, realpathSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

const CACHE_HOME =
  process.getuid?.() === 0 ? '/var/cache' : process.env.XDG_CACHE_HOME || join(homedir(), '.cache');

/** Directory of the programs that `deploy/setup.sh --test` fetches. `deploy/program-path.sh` computes the same directory. */
export const TEST_CACHE = process.env.SHOAL_TEST_CACHE || join(CACHE_HOME, 'shoal');

/** Directory with links to the fetched programs that belong in the tests' PATH. */
export const TEST_PROGRAMS = join(TEST_CACHE, 'bin');

/** Returns the path of the file that a link in `TEST_PROGRAMS` refers to. */
export function testProgram(name: string): string {
  const link = join(TEST_PROGRAMS, name);
  if (!existsSync(link)) throw new Error(`${link} is missing: run deploy/setup.sh --test`);
  return realpathSync(link);
}
