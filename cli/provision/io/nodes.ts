// The steps that `cluster init` and `node add` share after a server has become a node.
import { setTimeout as delay } from 'node:timers/promises';
import { retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import type { FindingJson } from '../../../shared/docker/api/extensions.ts';
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import { systemClock } from '../../../shared/io/system.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { warn } from '../../output/io/output.ts';
import { healthProblem } from '../health.ts';
import { callApi, report, type Server } from './server.ts';

const POLL_MS = 500;
const UPDATE_ATTEMPTS = 20;
/** Links between new nodes need some time to come up. */
const SETTLE_MS = 20_000;
/** Two nodes behind NAT use a relay only after both have reported that their direct path is down. */
const MESH_SETTLE_MS = 60_000;
/** The doctor's request can time out on a small server that has only just started its daemons. */
const DOCTOR_RETRY_MS = 120_000;

export type Api = Pick<Engine, 'get' | 'post'>;

const isServerError = (error: unknown) => error instanceof EngineError && error.status >= 500;

/** Returns the Engine API of a server, through its shell. */
export function apiOf(server: Server): Api {
  return {
    get: (path) => callApi(server, path),
    post: (path, body) => callApi(server, path, body ?? {}),
  };
}

/** Changes a node's spec. Repeats the change after a conflicting update or while the managers have no leader. */
export async function updateNode(
  api: Api,
  id: string,
  change: (spec: NodeJson['Spec']) => NodeJson['Spec'],
): Promise<void> {
  await retryConflicts(
    async () => {
      const { Spec, Version } = await api.get<NodeJson>(`/nodes/${id}`);
      await api.post(`/nodes/${id}/update?version=${Version.Index}`, change(Spec));
    },
    {
      attempts: UPDATE_ATTEMPTS,
      isConflict: isServerError,
      pause: { clock: systemClock, delayMs: POLL_MS },
    },
  );
}

/** Waits until `holds` returns true. Server errors, such as those during an election, count as false. */
export async function waitFor(
  what: string,
  withinMs: number,
  holds: () => Promise<boolean>,
): Promise<void> {
  const endMs = performance.now() + withinMs;
  for (; ; await delay(POLL_MS)) {
    const isLate = performance.now() > endMs;
    try {
      if (await holds()) return;
    } catch (error) {
      if (isLate || !isServerError(error)) throw error;
    }
    if (isLate) throw new Error(`timed out after ${withinMs / 1000} s waiting for ${what}`);
  }
}

/** Runs `shoal doctor` on a server and prints its warnings and problems. Returns why the node is not healthy, if it is not. */
export async function examine(server: Server, hasMeshPeers: boolean): Promise<string | undefined> {
  report(server, 'running shoal doctor');
  const startMs = performance.now();
  const isWithin = (limitMs: number) => performance.now() < startMs + limitMs;
  for (; ; await delay(4 * POLL_MS)) {
    let Findings: readonly FindingJson[];
    try {
      ({ Findings } = await callApi<{ Findings: typeof Findings }>(server, '/doctor'));
    } catch (cause) {
      if (isServerError(cause) && isWithin(DOCTOR_RETRY_MS)) continue;
      throw new Error(`running shoal doctor failed: ${messageOf(cause)}`, { cause });
    }
    const problem = healthProblem(Findings, hasMeshPeers);
    if (problem !== undefined && isWithin(hasMeshPeers ? MESH_SETTLE_MS : SETTLE_MS)) continue;
    for (const { Level, Check, Text, Remedy } of Findings.filter(({ Level }) => Level !== 'ok')) {
      report(server, `${Level === 'problem' ? 'PROBLEM' : Level} ${Check}: ${Text}`);
      if (Remedy !== '') report(server, `  -> ${Remedy}`);
    }
    return problem;
  }
}

/** Warns if the cluster has two managers, because it then needs both. */
export async function warnAboutQuorum(api: Api): Promise<void> {
  const nodes = await api.get<NodeJson[]>('/nodes');
  if (nodes.filter(({ ManagerStatus }) => ManagerStatus).length !== 2) return;
  warn('the cluster has two managers, and accepts no changes if either fails: add a third');
}
