// The operations that drain, replace, reboot and upgrade nodes.
import type { InfoJson } from '../../../shared/docker/api/engine.ts';
import type {
  MaintenanceJson,
  MaintenanceNodeJson,
} from '../../../shared/docker/api/maintenance.ts';
import type { NodeJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';
import { SHOAL_VERSION } from '../../../shared/version.ts';
import type { SeededRandom } from '../../sim/random.ts';
import { Refusal } from './admin.ts';
import { ROOT } from './hosts.ts';
import { isOpen } from './leftovers.ts';
import { type Context, type Lane, type Operation, verify } from './operator.ts';
import { VOLUMES } from './stack.ts';

const MAINTENANCE = '/cluster/maintenance';
const TIMEOUT = '--timeout 3m';
const UPGRADES_PER_VERSION = 4;

export function membershipLane(context: Context): Lane {
  return {
    pauseMs: 150_000,
    operations: [
      ['drain', (random) => drainAndActivate(context, random.pick(context.hosts.hosts))],
      ['replace node', (random) => replaceNode(context, random.pick(context.hosts.hosts))],
    ],
  };
}

export function maintenanceLane(context: Context): Lane {
  return {
    pauseMs: 120_000,
    operations: [
      ['reboot', (random) => reboot(context, random)],
      ['reboot', (random) => reboot(context, random)],
      ['upgrade', upgrades(context)],
    ],
  };
}

async function drainAndActivate(context: Context, host: string): Promise<string> {
  const node = await nodeOf(context, host);
  try {
    await drain(context, node);
  } finally {
    await activate(context, node);
  }
  return host;
}

async function drain(
  { admin, drainedUntilMs }: Context,
  { ID, Description }: NodeJson,
): Promise<void> {
  drainedUntilMs.set(Description.Hostname ?? '', Infinity);
  await admin.shoal(`node drain ${ID} --wait --deadline 3m`);
  const locations = await admin.get<VolumeLocationJson[]>('/cluster/volume-locations');
  const kept = locations.find(({ NodeID, Volume }) => NodeID === ID && VOLUMES.includes(Volume));
  verify(kept === undefined, `${kept?.Volume} is still on the node`);
  const tasks = await admin.get<TaskJson[]>('/tasks');
  const task = tasks.find(
    ({ NodeID, DesiredState, Status }) =>
      NodeID === ID && DesiredState === 'running' && Status.State === 'running',
  );
  verify(task === undefined, `task ${task?.ID} still runs on the node`);
}

async function activate(
  { admin, drainedUntilMs }: Context,
  { ID, Description }: NodeJson,
): Promise<void> {
  await admin.patiently('the node to be activated', () =>
    admin.docker(`node update --availability active ${ID}`),
  );
  drainedUntilMs.set(Description.Hostname ?? '', Date.now());
}

/** Removes a node as the guide describes, deletes its disk, and joins a new host in its place. Nothing is forced. */
async function replaceNode(context: Context, host: string): Promise<string> {
  const { admin, hosts, nemesis, signal } = context;
  const node = await nodeOf(context, host);
  const other = () => admin.manager(host);
  try {
    await drain(context, node);
  } catch (error) {
    await activate(context, node);
    throw error;
  }
  await admin.patiently(`the demotion of ${host}`, async () => {
    await admin.docker(`node demote ${node.ID}`, await other());
    const { ManagerStatus } = await admin.get<NodeJson>(`/nodes/${node.ID}`);
    if (ManagerStatus !== undefined) throw new Error('it is still a manager');
  });
  await admin.patiently(`${host} to leave`, async () => {
    if ((await swarmOf(context, host)).LocalNodeState !== 'inactive')
      await admin.docker('swarm leave', host);
  });
  await removeNodes(context, ({ ID }) => ID === node.ID);
  await nemesis.withoutFaults(host, signal, () => hosts.replace(host));
  const id = await join(context, host);
  context.drainedUntilMs.set(host, Date.now());
  // The host gets its role back, because a client that follows an operation through it waits for its manager.
  if (node.Spec.Role === 'manager')
    await admin.patiently('the promotion', () => admin.docker(`node promote ${id}`));
  return `${host}, a ${node.Spec.Role}`;
}

/** Joins a host as a worker, and returns its node's ID. */
async function join(context: Context, host: string): Promise<string> {
  const { admin, hosts } = context;
  const id = await admin.patiently(`${host} to join`, async () => {
    if ((await swarmOf(context, host)).LocalNodeState === 'inactive') {
      const manager = await admin.manager(host);
      const token = await admin.docker('swarm join-token -q worker', manager);
      await admin.docker(`swarm join --token ${token} ${hosts.host(manager).address}:2377`, host);
    }
    const { NodeID } = await swarmOf(context, host);
    const nodes = await admin.get<NodeJson[]>('/nodes');
    if (!nodes.some(({ ID, Status }) => ID === NodeID && Status.State === 'ready'))
      throw new Error('it is not ready');
    return NodeID;
  });
  // A join whose response was lost leaves a node that never connects.
  await removeNodes(
    context,
    ({ ID, Description }) => ID !== id && (Description.Hostname || host) === host,
  );
  return id;
}

async function removeNodes(
  { admin }: Context,
  matches: (node: NodeJson) => boolean,
): Promise<void> {
  const matching = async () => (await admin.get<NodeJson[]>('/nodes')).filter(matches);
  await admin.patiently('the removal of the node', async () => {
    for (const { ID } of await matching()) await admin.docker(`node rm ${ID}`);
  });
  verify((await matching()).length === 0, 'the node still exists');
}

async function reboot(context: Context, random: SeededRandom): Promise<string> {
  const { admin, hosts } = context;
  const names = random.shuffled(hosts.hosts).slice(0, random.pick([1, 1, 2, 4]));
  const before = new Map(hosts.boots);
  const done = await runPlan(context, () =>
    admin.shoal(`cluster reboot ${TIMEOUT} --lb-delay 2s ${names.join(' ')}`),
  );
  for (const { Hostname } of done)
    verify(hosts.boots.get(Hostname) !== before.get(Hostname), `${Hostname} has not rebooted`);
  return done.map(({ Hostname }) => Hostname).join(', ');
}

/** Returns an operation that upgrades all nodes. Building a version is expensive, so most calls reinstall the last one. */
function upgrades(context: Context): Operation {
  const { admin, hosts } = context;
  let [count, version, file] = [0, SHOAL_VERSION, ''];
  return async () => {
    if (count++ % UPGRADES_PER_VERSION === 1) {
      version = `99.0.${count}`;
      file = await hosts.packages.packageOf(await hosts.packages.checkoutWith(version), version);
    }
    file ||= await hosts.packages.packageOf(ROOT, version);
    hosts.packages.takeHistory();
    const done = await runPlan(context, () =>
      admin.shoal(`cluster upgrade --force ${TIMEOUT} ${file}`),
    );
    const history = hosts.packages.takeHistory();
    for (const { Hostname, Version } of done) {
      const hasInstalled = history.some(
        ({ host, event }) => host === Hostname && event === `install ${version}`,
      );
      verify(hasInstalled, `${Hostname} has not installed the package`);
      verify(Version === version, `${Hostname} runs ${Version}`);
    }
    return `${done.length} nodes to ${version}`;
  };
}

/** Runs a command that starts a plan, and returns the nodes that the plan has completed. Leaves no plan open. */
async function runPlan(
  context: Context,
  command: () => Promise<unknown>,
): Promise<MaintenanceNodeJson[]> {
  const { admin } = context;
  const earlier = (await admin.get<MaintenanceJson>(MAINTENANCE)).Plan?.ID;
  try {
    await command();
  } catch (error) {
    await closePlan(context, error instanceof Refusal);
    throw error;
  }
  const { Plan, Nodes } = await admin.get<MaintenanceJson>(MAINTENANCE);
  verify(
    Plan?.ID !== earlier && Plan?.State === 'completed',
    `the plan is ${JSON.stringify(Plan)}`,
  );
  return Nodes.filter(({ Phase }) => Phase === 'done');
}

/** Cancels a plan that has stopped. With `follow`, a plan that has outlived its client can finish first. */
async function closePlan({ admin }: Context, follow: boolean): Promise<void> {
  const read = () => admin.get<MaintenanceJson>(MAINTENANCE);
  if (follow && (await read()).Plan?.State === 'running')
    await admin.run('shoal', 'cluster maintenance follow');
  await admin.patiently('the plan to be cancelled', async () => {
    if (isOpen(await read())) await admin.shoal('cluster maintenance cancel');
  });
}

async function nodeOf({ admin }: Context, host: string): Promise<NodeJson> {
  const node = (await admin.get<NodeJson[]>('/nodes')).find(
    ({ Description }) => Description.Hostname === host,
  );
  if (node === undefined) throw new Error(`${host} is not a node`);
  return node;
}

async function swarmOf({ admin }: Context, host: string): Promise<InfoJson['Swarm']> {
  return (await admin.getFrom<InfoJson>(host, '/info')).Swarm;
}
