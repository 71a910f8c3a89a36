import { type Cluster, type Node, NodeState } from '../../../shared/gen/shoal/v1/objects.ts';
import { type LeaderDeps, type LoopBody, runLeaderLoop } from '../../model/loop/loop.ts';
import { finishRotation } from '../../model/nodes/trust.ts';
import { updateAction } from '../../store/tables.ts';
import type { ChangeBatch, ReadView } from '../../store/types.ts';

/**
 * Delay between the last node reporting that it uses the new root CA and the removal of the old root. A manager process
 * takes up to a second to load its agent's new certificate, and must do so while the old certificate is still trusted.
 */
const SETTLE_MS = 3_000;

/**
 * Returns the ready nodes that do not yet both trust the new root and use a certificate from it. Down nodes do not
 * block a rotation, because they can recover with their old certificate.
 */
export function waitingFor(nodes: Iterable<Node>, nextDigest: string): string[] {
  const waiting: string[] = [];
  for (const { id, status, description } of nodes) {
    if (status?.state !== NodeState.READY) continue;
    const tls = description?.tls;
    if (tls?.issuerDigest === nextDigest && tls.rootDigests.includes(nextDigest)) continue;
    waiting.push(id);
  }
  return waiting;
}

/** Runs the leader loop that completes a root rotation once all ready nodes have switched. */
export async function runRootRotation(
  deps: LeaderDeps,
  rootDigest: (certificatePem: string) => string,
  signal: AbortSignal,
): Promise<void> {
  await runLeaderLoop(deps, new RotationBody(deps, rootDigest), signal);
}

class RotationBody implements LoopBody {
  readonly name = 'root-rotation';
  readonly #deps: LeaderDeps;
  readonly #rootDigest: (certificatePem: string) => string;
  /** The new root, and the monotonic time since which all ready nodes have been using it. */
  #settled: { nextPem: string; sinceMs: number } | undefined;

  constructor(deps: LeaderDeps, rootDigest: (certificatePem: string) => string) {
    this.#deps = deps;
    this.#rootDigest = rootDigest;
  }

  start(): void {
    this.#settled = undefined;
  }

  onCommit(batch: ChangeBatch): boolean {
    if (this.#deps.store.cluster()?.rootCa?.rotation === undefined) return false;
    return batch.changes.some(({ table }) => table === 'node' || table === 'cluster');
  }

  decide(): ReturnType<LoopBody['decide']> {
    const { store, clock, log } = this.#deps;
    const cluster = rotating(store);
    if (cluster === undefined) {
      this.#settled = undefined;
      return { units: [] };
    }
    const { rootCa, nextPem } = cluster;
    const nowMs = clock.monotonicMs();
    if (waitingFor(store.all('node'), this.#rootDigest(nextPem)).length > 0) {
      this.#settled = undefined;
      return { units: [] };
    }
    if (this.#settled?.nextPem !== nextPem) this.#settled = { nextPem, sinceMs: nowMs };
    const leftMs = this.#settled.sinceMs + SETTLE_MS - nowMs;
    if (leftMs > 0) return { units: [], wakeInMs: leftMs };
    log.info('root rotation complete: removing the old root certificate');
    const next: Cluster = { ...cluster.cluster, rootCa: finishRotation(rootCa, clock.now()) };
    return { units: [[updateAction('cluster', next)]] };
  }

  failed(): void {
    this.#settled = undefined;
  }
}

function rotating(store: Pick<ReadView, 'cluster'>) {
  const cluster = store.cluster();
  const rootCa = cluster?.rootCa;
  if (cluster === undefined || rootCa?.rotation === undefined) return undefined;
  return { cluster, rootCa, nextPem: rootCa.rotation.certificatePem };
}
