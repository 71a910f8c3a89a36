import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ShoalError } from '../../../../../shared/errors.ts';
import { runChecked } from '../../../../../shared/io/run-program.ts';
import { acceptsConnections } from '../../../../../shared/io/unix-socket.ts';
import { shimIncompatibility } from '../shim-endpoint.ts';
import { allBundles } from './bundles.ts';
import { SHIM } from './wrappers.ts';

/**
 * Throws `failed-precondition` if starting the containerd on the search path `path` would harm running containers. On
 * startup, containerd kills containers whose shim version it does not support, and it loses all containers if the shim
 * binary is missing. `state` is containerd's state directory.
 */
export async function checkTakeover(state: string, path: string): Promise<void> {
  const alive = [];
  for (const { shim } of allBundles(state)) {
    if (shim.kind === 'socket' && (await acceptsConnections(shim.path))) alive.push(shim);
  }
  if (alive.length === 0) return;
  const options = { env: { PATH: path } };
  const stdout = await runChecked('containerd', ['--version'], options);
  const refusal = shimIncompatibility(stdout, alive);
  if (refusal !== undefined) throw new ShoalError('failed-precondition', refusal);
  if (path.split(':').some((directory) => existsSync(join(directory, SHIM)))) return;
  throw new ShoalError(
    'failed-precondition',
    `${SHIM} is not installed: starting containerd would lose track of the ${alive.length} containers running on this host`,
  );
}
