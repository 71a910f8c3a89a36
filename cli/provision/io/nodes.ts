// The steps that `cluster init` and `node add` share after a server has become a node.

import type { FindingJson } from '../../../shared/docker/api/extensions.ts';
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import { ConnectionLostError } from '../../engine/io/connection.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { follow, followUntil } from '../../follow/io/follow.ts';
import { repeatIdempotent } from '../../follow/io/repeat.ts';
import { healthProblem, isAboutDownNode, type Peers } from '../health.ts';
import { callApi, report, type Server } from './server.ts';

const POLL_MS = 500;
/** Links between new nodes need some time to come up. */
const SETTLE_MS = 20_000;
/** Two nodes behind NAT use a relay only after both have reported that their direct path is down. */
const MESH_SETTLE_MS = 60_000;
/** The doctor's request can time out on a small server that has only just started its daemons. */
const DOCTOR_RETRY_MS = 120_000;

export type Api = Pick<Engine, 'get' | 'post'>;

/** Returns the Engine API of a server, through its shell. */
export function apiOf(server: Server): Api {
  const call = <T>(path: string, body?: unknown) =>
    callApi<T>(server, path, body).catch((cause: unknown) => {
      if (cause instanceof EngineError) throw cause;
      throw new ConnectionLostError(messageOf(cause), { cause });
    });
  return { get: (path) => call(path), post: (path, body) => call(path, body ?? {}) };
}

/** Changes a node's spec. Repeats the change after a conflicting update or while the managers have no leader. */
export async function updateNode(
  api: Api,
  id: string,
  change: (spec: NodeJson['Spec']) => NodeJson['Spec'],
): Promise<void> {
  const update = async () => {
    const { Spec, Version } = await api.get<NodeJson>(`/nodes/${id}`);
    await api.post(`/nodes/${id}/update?version=${Version.Index}`, change(Spec));
  };
  await repeatIdempotent(update, { subject: 'the update of the node', check: 'shoal node ls' });
}

/** Waits for a step of adding, upgrading or removing a node. */
export function waitFor(
  subject: string,
  withinMs: number,
  holds: () => Promise<boolean>,
  outageMs?: number,
): Promise<void> {
  const operation = { subject, check: 'shoal node ls', intervalMs: POLL_MS, outageMs };
  return followUntil(operation, withinMs, holds);
}

/** Runs `shoal doctor` on a server and prints its warnings and problems. Returns why the node is not healthy, if it is not. */
export async function examine(server: Server, peers: Peers): Promise<string | undefined> {
  report(server, 'running shoal doctor');
  const startMs = performance.now();
  const isWithin = (limitMs: number) => performance.now() < startMs + limitMs;
  const operation = {
    subject: 'the checks of the node',
    check: 'shoal doctor',
    intervalMs: 4 * POLL_MS,
    outageMs: DOCTOR_RETRY_MS,
  };
  const findings = await follow(operation, async () => {
    const { Findings } = await callApi<{ Findings: readonly FindingJson[] }>(server, '/doctor');
    const isSettling =
      healthProblem(Findings, peers) !== undefined &&
      isWithin(peers.hasMesh ? MESH_SETTLE_MS : SETTLE_MS);
    return isSettling ? undefined : Findings;
  }).catch((cause: unknown) => {
    throw new Error(`running shoal doctor failed: ${messageOf(cause)}`, { cause });
  });
  const shown = findings.filter((one) => one.Level !== 'ok' && !isAboutDownNode(one, peers));
  for (const { Level, Check, Text, Remedy } of shown) {
    report(server, `${Level === 'problem' ? 'PROBLEM' : Level} ${Check}: ${Text}`);
    if (Remedy !== '') report(server, `  -> ${Remedy}`);
  }
  return healthProblem(findings, peers);
}
