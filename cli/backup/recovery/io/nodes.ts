// Waits for the new nodes, makes them replace the lost ones, and promotes the managers.

import type { InfoJson } from '../../../../shared/docker/api/engine.ts';
import type { RecoveryJson } from '../../../../shared/docker/api/recovery.ts';
import type { NodeJson, SwarmJson } from '../../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { NodeRole, NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { SSH_ADDRESS_LABEL } from '../../../../shared/labels/names.ts';
import { printable } from '../../../../shared/text/text.ts';
import type { Engine } from '../../../engine/io/engine.ts';
import { updateOnce } from '../../../follow/io/repeat.ts';
import { hostnameOf } from '../../../output/hostname.ts';
import { printLine, warn } from '../../../output/io/output.ts';
import { type Host, type LostHost, managerCount, type Pair } from '../replacements.ts';
import { type LostCluster, nodeName } from '../state.ts';
import { waitFor } from './progress.ts';

const JOIN_TIMEOUT_MS = 3600_000;
/** How long nodes that join automatically can take before the command prints how to join them manually. */
const HANDOVER_MS = 60_000;
const PROMOTION_TIMEOUT_MS = 120_000;

export function lostHosts({ nodes }: LostCluster): LostHost[] {
  return nodes.map((node) => ({
    id: node.id,
    name: nodeName(node),
    wasManager: node.spec?.role === NodeRole.MANAGER,
    wasReady: node.status?.state === NodeState.READY,
  }));
}

/** Returns the daemon's node first, and the others by name. */
export function readyHosts(nodes: readonly NodeJson[], ownId: string): Host[] {
  return nodes
    .filter(({ Status, Description }) => Status.State === 'ready' && Description.Hostname)
    .map((node) => ({ id: node.ID, name: hostnameOf(node) }))
    .sort(
      (a, b) => Number(b.id === ownId) - Number(a.id === ownId) || a.name.localeCompare(b.name),
    );
}

/** Returns the replacements that the cluster has recorded. */
export async function recordedPairs(
  engine: Engine,
  { Replacements }: RecoveryJson,
  lostOnes: readonly LostHost[],
): Promise<Pair[]> {
  const nodes = await engine.get<NodeJson[]>('/nodes');
  return Replacements.flatMap(({ LostID, NewID }) => {
    const lost = lostOnes.find(({ id }) => id === LostID);
    const name = nodes.find(({ ID }) => ID === NewID)?.Description.Hostname ?? NewID;
    return lost ? [{ lost, next: { id: NewID, name } }] : [];
  });
}

/** Waits until at least `count` new nodes are ready, and returns them. */
export async function waitForHosts(
  engine: Engine,
  lost: readonly LostHost[],
  count: number,
  joinsAutomatically: boolean,
): Promise<Host[]> {
  const { NodeID } = (await engine.get<InfoJson>('/info')).Swarm;
  let explainAtMs = performance.now() + (joinsAutomatically ? HANDOVER_MS : 0);
  const seen = new Set<string>();
  return await waitFor(`${count} nodes`, JOIN_TIMEOUT_MS, async () => {
    const nodes = await engine.get<NodeJson[]>('/nodes');
    const hosts = readyHosts(nodes, NodeID).filter((one) => !lost.some(({ id }) => id === one.id));
    for (const { id, name } of hosts.filter(({ id }) => !seen.has(id))) {
      seen.add(id);
      printLine(printable(`node ${name} is ready (${seen.size} of ${count})`));
    }
    if (hosts.length >= count) return hosts;
    if (count > 1 && performance.now() >= explainAtMs) {
      explainAtMs = Number.POSITIVE_INFINITY;
      const { JoinTokens } = await engine.get<SwarmJson>('/swarm');
      const address = nodes.find(({ ID }) => ID === NodeID)?.ManagerStatus?.Addr;
      printLine(
        `Run this on each of the other new hosts. To continue with fewer, press Ctrl-C and add --nodes.\n\n  shoal node join --token ${JoinTokens.Worker} ${address}\n`,
      );
    }
    return undefined;
  });
}

/** Gives the nodes the SSH addresses that their servers had in the empty cluster. A failure is only a warning. */
export async function keepSshAddresses(engine: Engine, before: readonly NodeJson[]): Promise<void> {
  for (const node of await engine.get<NodeJson[]>('/nodes')) {
    const [old, ...twins] = before.filter(
      (other) => other.Status.Addr === node.Status.Addr && hostnameOf(other) === hostnameOf(node),
    );
    const address = old?.Spec.Labels?.[SSH_ADDRESS_LABEL];
    if (address === undefined || twins.length > 0) continue;
    await updateOnce<NodeJson>(engine, `/nodes/${node.ID}`, {
      change: ({ Spec }) => ({ ...Spec, Labels: { ...Spec.Labels, [SSH_ADDRESS_LABEL]: address } }),
    }).catch((error: unknown) =>
      warn(printable(`cannot label node ${hostnameOf(node)}: ${messageOf(error)}`)),
    );
  }
}

/** Promotes nodes one at a time, starting with the replacements of managers. A failure is only a warning. */
export async function promoteManagers(engine: Engine, pairs: readonly Pair[]): Promise<void> {
  const nodes = await engine.get<NodeJson[]>('/nodes');
  const lost = pairs.map((pair) => pair.lost);
  const isSuccessor = ({ ID }: NodeJson) =>
    Number(pairs.some((pair) => pair.next.id === ID && pair.lost.wasManager));
  const ready = nodes.filter(({ Status }) => Status.State === 'ready');
  const managers = nodes.filter(({ Spec }) => Spec.Role === 'manager');
  const workers = ready
    .filter(({ Spec }) => Spec.Role !== 'manager')
    .sort((a, b) => isSuccessor(b) - isSuccessor(a))
    .slice(0, Math.max(0, managerCount(lost, ready.length) - managers.length));
  for (const worker of workers) {
    const { ID } = worker;
    const name = printable(hostnameOf(worker));
    try {
      await updateOnce<NodeJson>(engine, `/nodes/${ID}`, {
        change: ({ Spec }) => ({ ...Spec, Role: 'manager' }),
      });
      await waitFor('its manager to start', PROMOTION_TIMEOUT_MS, async () => {
        const { ManagerStatus } = await engine.get<NodeJson>(`/nodes/${ID}`);
        return ManagerStatus?.Reachability === 'reachable' || undefined;
      });
      printLine(`node ${name} is a manager`);
    } catch (error) {
      warn(`cannot promote node ${name}: ${messageOf(error)}. Check "shoal node ls" afterwards`);
      return;
    }
  }
}
