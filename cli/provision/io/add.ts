import { Limiter } from '../../../shared/async/limiter.ts';
import type { InfoJson } from '../../../shared/docker/api/engine.ts';
import type { ClusterJson, NodeJson, SwarmJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import { SSH_ADDRESS_LABEL } from '../../../shared/labels/names.ts';
import { joinHostPort } from '../../../shared/model/network/host-port.ts';
import { parseAddress } from '../../../shared/net/address.ts';
import { CONTROL_PORT } from '../../../shared/process/manager-start.ts';
import type { Engine } from '../../engine/io/engine.ts';
import type { SshTarget } from '../../engine/io/ssh.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { printLine } from '../../output/io/output.ts';
import { type Facts, isMember } from '../facts.ts';
import { nodePorts } from '../ports.ts';
import { install, needsPackage, type SetupOptions } from './install.ts';
import { examine, updateNode, waitFor, warnAboutQuorum } from './nodes.ts';
import { preparePackages } from './packages.ts';
import { withCheckedServers } from './preflight.ts';
import { offerReplacements, type Replacements, replaceNodes } from './replace.ts';
import { callApi, nameOf, report, type Server, step } from './server.ts';
import { rememberServer, sharedAddress, warnAboutOtherContexts } from './stored-addresses.ts';

const READY_TIMEOUT_MS = 180_000;

export type AddOptions = SetupOptions &
  Readonly<{
    isManager: boolean;
    /** Whether a reinstalled server replaces its old node without a prompt. */
    replace: boolean;
    /** The context that receives the addresses of the new nodes. */
    context: string | undefined;
  }>;

/** Installs Shoal on the servers in parallel, and joins them to the cluster. A failure on one does not stop the others. */
export async function addNodes(
  api: Engine,
  targets: readonly SshTarget[],
  options: AddOptions,
): Promise<void> {
  const { isManager } = options;
  const [cluster, nodes] = await Promise.all([
    api.get<ClusterJson>('/swarm'),
    api.get<NodeJson[]>('/nodes'),
  ]);
  joinToken(cluster, isManager);
  const managers = nodes.flatMap(({ ManagerStatus }) =>
    ManagerStatus?.Addr ? [parseAddress(ManagerStatus.Addr, CONTROL_PORT)] : [],
  );
  const hasMesh = cluster.Spec.Mesh?.Enabled === true;
  const preflight = {
    ...options,
    ports: nodePorts(isManager, hasMesh, cluster.DataPathPort || undefined),
    managers,
    // A node that is down can be the server's own earlier node.
    hostnames: nodes.filter(({ Status }) => Status.State !== 'down').map(hostnameOf),
    isOwn: ({ membership }: Facts) => nodes.some(({ ID }) => ID === membership?.NodeID),
  };
  await withCheckedServers(targets, preflight, async (servers) => {
    const replacements = await offerReplacements(api, servers, nodes, options.replace);
    for (const server of servers.filter(({ facts }) => !isMember(facts)))
      warnAboutOtherContexts(server, options.context);
    const packageOf = await preparePackages(servers.filter(needsPackage), options.packages);
    // Raft changes its membership by one manager at a time.
    const joins = new Limiter(isManager ? 1 : servers.length);
    const added = await eachServer(servers, async (server) => {
      await install(server, packageOf, hasMesh);
      const remotes = managers
        .filter(({ host }) => server.facts.reachableManagers.includes(host))
        .map(({ host, port }) => joinHostPort(host, port));
      await joins.run(() => enroll(api, server, remotes, replacements, options));
    });
    const healthy = await eachServer(added, async (server) => {
      // A repeated command can name the only node of the cluster.
      const hasPeers = nodes.some(({ ID }) => ID !== server.facts.membership?.NodeID);
      const problem = await examine(server, hasMesh && hasPeers);
      if (problem !== undefined) throw new Error(problem);
    });
    for (const { target } of added) printLine(`${nameOf(target)} is a node of the cluster.`);
    if (isManager) await warnAboutQuorum(api);
    const failed = servers.filter((server) => !healthy.includes(server));
    if (failed.length === 0) return;
    const names = failed.map(({ target }) => nameOf(target)).join(', ');
    throw new Error(`the setup of ${names} is incomplete: fix the cause and repeat the command`);
  });
}

/** Prints each failure when it happens, and returns the servers on which `work` succeeded. */
async function eachServer(
  servers: readonly Server[],
  work: (server: Server) => Promise<void>,
): Promise<Server[]> {
  const results = servers.map((server) =>
    work(server).then(
      () => [server],
      (error: unknown) => {
        for (const line of messageOf(error).split('\n')) report(server, line);
        return [];
      },
    ),
  );
  return (await Promise.all(results)).flat();
}

function joinToken({ JoinTokens }: SwarmJson, isManager: boolean): string {
  const token = isManager ? JoinTokens.Manager : JoinTokens.Worker;
  if (!token) throw new Error('only administrators can add nodes');
  return token;
}

async function enroll(
  api: Engine,
  server: Server,
  remotes: readonly string[],
  replacements: Replacements,
  { isManager, context }: AddOptions,
): Promise<void> {
  const role = isManager ? 'manager' : 'worker';
  if (isMember(server.facts)) report(server, 'the server is already in the cluster');
  else {
    await step(server, `joining as a ${role} at ${server.advertise}`, async () => {
      // The token can have been rotated during the installation.
      const JoinToken = joinToken(await api.get<SwarmJson>('/swarm'), isManager);
      const request = { AdvertiseAddr: server.advertise, RemoteAddrs: remotes, JoinToken };
      await callApi(server, '/swarm/join', request);
    });
  }
  const address = await sharedAddress(server);
  const id = (await callApi<InfoJson>(server, '/info')).Swarm.NodeID;
  await replaceNodes(api, server, id, replacements);
  await updateNode(api, id, (spec) => ({
    ...spec,
    ...(isManager && { Role: role }),
    Labels: { ...spec.Labels, [SSH_ADDRESS_LABEL]: address },
  }));
  await waitFor('the node to be ready', READY_TIMEOUT_MS, async () => {
    const { Status, ManagerStatus } = await api.get<NodeJson>(`/nodes/${id}`);
    return Status.State === 'ready' && (!isManager || ManagerStatus?.Reachability === 'reachable');
  });
  await rememberServer(context, server, await api.get<NodeJson>(`/nodes/${id}`));
}
