// Makes servers ready to hold copies of replicated volumes: new ones before they join, and nodes one at a time.

import type { ReplicationNodeJson } from '../../../shared/docker/api/replication.ts';
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import { addressesOfNode } from '../../engine/cluster-tie.ts';
import { requireContext } from '../../engine/io/contexts.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { parseSshTarget } from '../../engine/io/ssh.ts';
import { follow } from '../../follow/io/follow.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { printLine, warn } from '../../output/io/output.ts';
import { addressesToTry, findNode } from '../removal.ts';
import { prepareScript } from '../replication-scripts.ts';
import { runJob } from './install.ts';
import { type Api, waitFor } from './nodes.ts';
import { connect, inspect, report, type Server } from './server.ts';

const RETURN_MS = 180_000;
/** A daemon checks its backing store when it starts, and its tools once a minute. */
const CHECK_MS = { restarted: 15_000, running: 75_000 };

/**
 * Prepares a server that is about to join. A cluster works without replication, so a failure is only a warning, unless
 * the user has named a disk. Returns whether the server was prepared.
 */
export async function prepareNew(server: Server, disk: string | undefined): Promise<boolean> {
  if (server.facts.isContainer && disk === undefined) return false;
  try {
    await prepare(server, disk);
    return true;
  } catch (error) {
    if (disk !== undefined) throw error;
    report(server, `warning: ${messageOf(error)}`);
    report(server, '  -> before you replicate volumes, run "shoal cluster prepare"');
    return false;
  }
}

/** Says whether a new node can hold copies. */
export async function reportSupport(api: Api, server: Server, nodeId: string): Promise<void> {
  const found = await supportOf(api, nodeId, CHECK_MS.restarted);
  if (found === undefined) return;
  report(server, found.Problem === '' ? readyText(found) : `warning: ${obstacleText(found)}`);
}

export type PrepareOptions = Readonly<{ disk: string | undefined; context: string | undefined }>;

/** Prepares the named nodes, or all. A failure on one does not stop the others, unless that node does not return. */
export async function prepareNodes(
  engine: Engine,
  references: readonly string[],
  { disk, context }: PrepareOptions,
): Promise<void> {
  const [nodes, support] = await Promise.all([
    engine.get<NodeJson[]>('/nodes'),
    readReplicationNodes(engine),
  ]);
  const { tie } = context === undefined ? {} : requireContext(context);
  const chosen =
    references.length === 0
      ? nodes.map((node) => ({ node, reference: '' }))
      : references.map((reference) => ({
          node: findNode(nodes, reference, tie?.servers),
          reference,
        }));
  const failed: string[] = [];
  for (const { node, reference } of chosen) {
    const name = hostnameOf(node);
    let found = support.find(({ ID }) => ID === node.ID);
    if (found?.Problem !== '' || disk !== undefined) {
      const [address] = addressesToTry(node, reference, [], addressesOfNode(tie, node.ID));
      const isDone = await prepareNode(node, address, disk).then(
        () => true,
        (error: unknown) => warn(`cannot prepare ${name}: ${messageOf(error)}`),
      );
      // With a disk, shoald has restarted. The next manager restarts only when this one votes again.
      if (node.Status.State === 'ready') await awaitReturn(engine, node);
      found = isDone ? await supportOf(engine, node.ID, CHECK_MS.running) : undefined;
    }
    if (found?.Problem === '') printLine(`${name} is ${readyText(found)}`);
    else {
      if (found !== undefined) warn(`${name}: ${obstacleText(found)}`);
      failed.push(name);
    }
  }
  if (failed.length > 0)
    throw new Error(
      `${failed.join(', ')} cannot hold copies: fix the cause and repeat the command`,
    );
}

async function prepareNode(
  node: NodeJson,
  address: string | undefined,
  disk: string | undefined,
): Promise<void> {
  if (node.Status.State !== 'ready') throw new Error('it is down');
  if (address === undefined)
    throw new Error(`it has no known SSH address: name it as USER@${node.Status.Addr}`);
  const target = parseSshTarget(address);
  const shell = await connect(target);
  try {
    const server = await inspect(target, shell, [], undefined);
    if (!server.facts.isRoot) throw new Error('the user cannot run sudo without a password');
    if (server.facts.membership?.NodeID !== node.ID)
      throw new Error(`${address} is no longer this node`);
    await prepare(server, disk);
  } finally {
    shell.close();
  }
}

async function prepare(server: Server, disk: string | undefined): Promise<void> {
  if (server.facts.isContainer) throw new Error('a container cannot use DRBD');
  await runJob(server, 'preparing for replicated volumes', prepareScript(disk, server.facts));
}

function awaitReturn(api: Api, node: NodeJson): Promise<void> {
  return waitFor(`${hostnameOf(node)} to be ready`, RETURN_MS, async () => {
    const { Status, ManagerStatus } = await api.get<NodeJson>(`/nodes/${node.ID}`);
    return Status.State === 'ready' && ManagerStatus?.Reachability !== 'unreachable';
  });
}

/** Waits up to `withinMs` until a node can hold copies. */
async function supportOf(api: Api, nodeId: string, withinMs: number) {
  const endMs = performance.now() + withinMs;
  const operation = { subject: 'the check of the backing store', check: 'shoal doctor' };
  const { found } = await follow({ ...operation, intervalMs: 1_000 }, async () => {
    const found = (await readReplicationNodes(api)).find(({ ID }) => ID === nodeId);
    return found?.Problem && performance.now() < endMs ? undefined : { found };
  });
  return found;
}

function readReplicationNodes(api: Api) {
  return api.get<ReplicationNodeJson[]>('/cluster/replication');
}

function readyText({ UsesFiles }: ReplicationNodeJson): string {
  return `ready to hold copies of replicated volumes, ${UsesFiles ? 'in files' : 'on LVM'}`;
}

function obstacleText({ Problem }: ReplicationNodeJson): string {
  return `the node cannot hold copies of replicated volumes: ${Problem}`;
}
