import { messageOf } from '../../shared/errors.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import { CONTAINER_WRITES } from './container-writes.ts';
import type { PowerCutHost } from './host.ts';
import { IMAGE_WRITES } from './image-writes.ts';
import { SWARM_WRITES } from './swarm-writes.ts';
import { type Check, writeContext } from './write.ts';

const WRITES = { ...IMAGE_WRITES, ...CONTAINER_WRITES, ...SWARM_WRITES };
export const WRITE_KINDS = Object.keys(WRITES);

/** Returns the kind of write for each of `count` cuts. Every kind occurs once before any is repeated. */
export function planCuts(kinds: readonly string[], count: number, seed: number): string[] {
  const random = new SeededRandom(seed);
  const plan: string[] = [];
  while (plan.length < count) {
    const left = [...kinds];
    while (left.length > 0) plan.push(...left.splice(Math.floor(random.next() * left.length), 1));
  }
  return plan.slice(0, count);
}

/** Performs the writes, cuts the power, boots the host and checks each write. Returns what was lost. */
export async function cutAfter(
  host: PowerCutHost,
  kinds: readonly string[],
  seed: number,
): Promise<string[]> {
  const random = new SeededRandom(seed);
  const checks = new Map<string, Check>();
  for (const kind of kinds) {
    const write = WRITES[kind];
    if (write === undefined) throw new RangeError(`unknown kind of write: ${kind}`);
    checks.set(kind, await write(writeContext(host, `${kind}-${seed}`, random)));
  }
  await host.cutPower();
  await host.boot();
  const lost: string[] = [];
  for (const [kind, check] of checks) {
    await check().catch((error: unknown) => lost.push(`${kind}: ${messageOf(error)}`));
  }
  return lost;
}
