// A model of the routes on which a node copies a volume or a host path to another one.
import { sleep } from '../../../../shared/clock.ts';
import { framedArchive } from '../../../../shared/volumes/backup-stream.ts';
import { CARRY_PATHS, nodeCarryJson } from '../../../../shared/volumes/copy-protocol.ts';
import type { NodeResponse } from '../../../../shared/volumes/node-report.ts';
import type { Environment } from './environment.ts';

const PASS_MS = 300;

/** Returns undefined for the paths of other routes. A host path is stored like a volume with that name. */
export async function serveCarry(
  world: Environment,
  nodeId: string,
  target: string,
  signal: AbortSignal,
): Promise<NodeResponse | undefined> {
  const { pathname, searchParams } = new URL(target, 'http://node');
  if (!Object.values<string>(CARRY_PATHS).includes(pathname)) return undefined;
  const { id, from, to, setsAside } = nodeCarryJson.decode(
    JSON.parse(searchParams.get('carry') ?? ''),
    '',
  );
  const { disk } = world.reach(nodeId);
  const isOccupied = Boolean(disk.volumes.get(to)?.lastWrite);
  if (pathname === CARRY_PATHS.occupied) return { status: 200, chunks: once(`${isOccupied}`) };
  // The copy has the content from the start of the pass.
  const { lastWrite = 0 } = disk.volumes.get(from) ?? {};
  await sleep(world.clock, PASS_MS, signal);
  world.reach(nodeId);
  const isNew = pathname !== CARRY_PATHS.discard && disk.volumes.get(to)?.id !== id;
  const error = isNew && isOccupied && !setsAside ? `${to} has other data` : '';
  if (pathname === CARRY_PATHS.finish && isNew && error === '') {
    disk.staged.set(`${to}/${id}`, { lastWrite, isFinished: true });
    disk.activate(to, id);
  }
  if (world.fault(0.03)) throw new Error('the response was lost');
  return { status: 200, chunks: framedArchive(once(error)) };
}

async function* once(text: string): AsyncGenerator<Buffer> {
  yield Buffer.from(text);
}
