import { execFile } from 'node:child_process';
import { cp, mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { cpuMsOf, timed } from './bash-time.ts';
import type { Scenario } from './scenario.ts';

const RUNS = 5;

async function cpuMs(...command: string[]): Promise<number> {
  const [bash = '', ...args] = timed(
    `for run in {1..${RUNS}}; do "$@" >/dev/null; done`,
    ...command,
  );
  // Variables such as NODE_EXTRA_CA_CERTS would add their cost to every start of Node.
  const { stderr } = await promisify(execFile)(bash, args, { env: { PATH: process.env.PATH } });
  return cpuMsOf(stderr) / RUNS;
}

/** Compares the CPU time of `shoal service ls`, in the layout of an installed package, with that of an empty Node. */
export const cli: Scenario = {
  rounds: 3,
  only: 'this checkout',
  async round({ checkout, manager }, record) {
    const root = await mkdtemp(join(tmpdir(), 'shoal-bench-'));
    try {
      for (const script of ['deploy/shoal', 'deploy/common.sh'])
        await cp(join(checkout, script), join(root, script));
      await symlink(join(checkout, 'node_modules'), join(root, 'node_modules'));
      await symlink(join(checkout, 'node_modules/.cache/shoal/build'), join(root, 'dist'));
      const args = ['-H', `unix://${manager.socket}`, 'service', 'ls'];
      const nodeMs = await cpuMs(join(root, 'node_modules/.bin/node'), '--eval', '0');
      const shoalMs = await cpuMs(join(root, 'deploy/shoal'), ...args);
      record('empty Node, ms of CPU time', nodeMs);
      record('shoal service ls, ms of CPU time', shoalMs);
      record('shoal service ls, CPU time relative to an empty Node', shoalMs / nodeMs);
    } finally {
      await rm(root, { recursive: true });
    }
  },
};
