// Keeps the tasks of a volume stopped while this client copies it.
import type { NodeJson, ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { followUntil } from '../../follow/io/follow.ts';
import { isOutage, repeat } from '../../follow/io/repeat.ts';
import { printNote } from '../../output/io/output.ts';
import { pathAt } from './volume-file.ts';

/**
 * Interval for renewing the hold that keeps the volume's tasks stopped. A minute after the last renewal, the cluster
 * restarts them on the source node.
 */
const RENEW_MS = 15_000;
const ASSIGNMENT_TIMEOUT_MS = 60_000;

export type Route = Readonly<{
  volume: string;
  from: NodeJson;
  to: NodeJson;
  allowDowntime: boolean;
}>;

type Step = 'hold' | 'renew' | 'place' | 'release';

/**
 * Stops the tasks of `services` that use the volume while `copyTo` runs. The tasks then resume on the destination node,
 * or on the source node if any step failed.
 */
export async function whileHeld(
  engine: Engine,
  route: Route,
  services: readonly ServiceJson[],
  signal: AbortSignal,
  copyTo: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const forAll = async (step: Step, until?: AbortSignal, done: string[] = []) => {
    for (const { ID } of services) {
      await performStep(engine, route, ID, step, until);
      done.push(ID);
    }
  };
  const [lost, ended] = [new AbortController(), new AbortController()];
  const renewal = setInterval(() => {
    forAll('renew', ended.signal).catch((error: unknown) => lost.abort(error));
  }, RENEW_MS);
  const placed: string[] = [];
  let isCopied = false;
  try {
    try {
      await forAll('hold');
      await copyTo(AbortSignal.any([signal, lost.signal]));
    } finally {
      clearInterval(renewal);
      ended.abort();
    }
    isCopied = true;
    await forAll('place', undefined, placed);
  } catch (error) {
    await forAll('release').catch(() => {
      // The managers resume the tasks automatically when the volume move is no longer renewed.
      printNote('the stopped tasks will resume within a minute\n');
    });
    // Without a refusal from the managers, a task may already use the copy.
    if (isCopied && placed.length === 0 && isRefusal(error))
      await engine.remove(pathAt(route.to, route.volume));
    throw error;
  }
}

/** Performs a step exactly once. The managers refuse a second `hold` or `place`, so their effect is checked instead. */
async function performStep(
  engine: Engine,
  route: Route,
  serviceId: string,
  step: Step,
  signal: AbortSignal | undefined,
): Promise<void> {
  const query = new URLSearchParams({ volume: route.volume, from: route.from.ID, to: route.to.ID });
  if (route.allowDowntime) query.set('allowDowntime', '1');
  const send = (name: Step) =>
    engine.post(`/services/${serviceId}/volume-move?step=${name}&${query}`);
  const attempt = (isRetry: boolean) =>
    send(step).catch(async (error: unknown) => {
      if (!isRetry || !isRefusal(error)) throw error;
      const isApplied =
        step === 'hold'
          ? await send('renew').then(() => true, falseIfRefused)
          : step === 'place' && (await isPlaced(engine, route, serviceId));
      if (!isApplied) throw error;
    });
  await repeat(attempt, { signal });
}

/** Reports whether the service resumes on the destination. After an expired hold, it resumes on the source node. */
async function isPlaced(engine: Engine, { from, to }: Route, serviceId: string): Promise<boolean> {
  const operation = { subject: 'the tasks to resume', check: `shoal service ps ${serviceId}` };
  let nodeIds: (string | undefined)[] = [];
  await followUntil(operation, ASSIGNMENT_TIMEOUT_MS, async () => {
    const filters = { service: [serviceId], 'desired-state': ['ready', 'running'] };
    nodeIds = (await engine.get<TaskJson[]>('/tasks', filters)).map(({ NodeID }) => NodeID);
    return nodeIds.includes(to.ID) || nodeIds.includes(from.ID);
  });
  return nodeIds.includes(to.ID);
}

function isRefusal(error: unknown): boolean {
  return error instanceof EngineError && !isOutage(error);
}

function falseIfRefused(error: unknown): false {
  if (!isRefusal(error)) throw error;
  return false;
}
