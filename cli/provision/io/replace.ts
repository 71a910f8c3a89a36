// Replaces the old node of a reinstalled server during `node add`.
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import { inheritedLabels } from '../../../shared/model/node/server-labels.ts';
import { readLocations } from '../../../shared/project/resolve/volume-locations.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { sshAddress } from '../../engine/io/ssh.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { canConfirm, confirm } from '../../terminal/io/confirm.ts';
import { earlierNodes } from '../reinstalled.ts';
import { updateNode } from './nodes.ts';
import { demote } from './roles.ts';
import { nameOf, report, type Server, step } from './server.ts';
import { sharedAddress } from './stored-addresses.ts';

/** The nodes that each server replaces. */
export type Replacements = ReadonlyMap<Server, readonly NodeJson[]>;

/**
 * Asks whether each reinstalled server replaces its old node, unless `isAgreed`. Changes nothing. Throws if an old manager
 * would stay, because it counts toward the quorum and can never return.
 */
export async function offerReplacements(
  engine: Engine,
  servers: readonly Server[],
  nodes: readonly NodeJson[],
  isAgreed: boolean,
): Promise<Replacements> {
  const replacements = new Map<Server, NodeJson[]>();
  for (const server of servers) {
    const { facts, advertise, target } = server;
    const sshAddresses = [sshAddress(target), await sharedAddress(server)];
    const nodeId = facts.membership?.NodeID ?? '';
    const added = { nodeId, hostname: facts.hostname, advertise, sshAddresses };
    const agreed: NodeJson[] = [];
    for (const old of earlierNodes(nodes, added)) {
      if (await offer(engine, server, old, isAgreed)) agreed.push(old);
    }
    replacements.set(server, agreed);
  }
  return replacements;
}

/** Gives the new node `id` the labels of the server's old nodes, and removes them. Call it before a promotion. */
export async function replaceNodes(
  engine: Engine,
  server: Server,
  id: string,
  replacements: Replacements,
): Promise<void> {
  for (const { ID } of replacements.get(server) ?? []) {
    await step(server, `replacing the old node ${ID}`, async () => {
      const nodes = await engine.get<NodeJson[]>('/nodes');
      const old = nodes.find((node) => node.ID === ID);
      if (old === undefined) return;
      if (old.Status.State === 'ready')
        throw new Error('it is ready again, so it is another server');
      await updateNode(engine, id, (spec) => ({
        ...spec,
        Labels: { ...inheritedLabels(old.Spec.Labels), ...spec.Labels },
      }));
      if (old.Spec.Role === 'manager' || old.ManagerStatus) await demote(engine, old);
      await engine.remove(`/nodes/${ID}?force=1`);
    });
  }
}

async function offer(
  engine: Engine,
  server: Server,
  old: NodeJson,
  isAgreed: boolean,
): Promise<boolean> {
  const role = old.ManagerStatus ? 'manager' : 'worker';
  report(server, `this server was the ${role} ${hostnameOf(old)} (${old.ID}), which is down`);
  const volumes = (await readLocations(engine, { node: old.ID }))
    .filter(({ NodeID }) => NodeID === old.ID)
    .map(({ Volume }) => Volume);
  if (volumes.length > 0) {
    report(
      server,
      `the old node had the volumes ${volumes.join(', ')}. To also restore them from their backups, use "shoal node replace"`,
    );
  }
  const question = `Remove the old node, and give its labels to ${nameOf(server.target)}?`;
  if (isAgreed || (canConfirm() && (await confirm(question, '--replace')))) return true;
  if (old.ManagerStatus) {
    throw new Error(
      `the old manager ${hostnameOf(old)} would still count toward the quorum: add --replace, or first run "shoal node rm --force ${old.ID}". No server was changed`,
    );
  }
  report(
    server,
    'the old node stays in the cluster. To remove it, repeat the command with --replace',
  );
  return false;
}
