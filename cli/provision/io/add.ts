import { Limiter } from '../../../shared/async/limiter.ts';
import { MAINTENANCE_PATH, type MaintenanceJson } from '../../../shared/docker/api/maintenance.ts';
import type { ClusterJson, NodeJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import {
  PRIVATE_ADDRESS_LABEL,
  PRIVATE_NETWORK_LABEL,
  SSH_ADDRESS_LABEL,
} from '../../../shared/labels/names.ts';
import { joinHostPort } from '../../../shared/model/network/host-port.ts';
import { parseAddress } from '../../../shared/net/address.ts';
import { CONTROL_PORT } from '../../../shared/process/manager-start.ts';
import { SHOAL_VERSION } from '../../../shared/version.ts';
import { requireContext } from '../../engine/io/contexts.ts';
import type { Engine } from '../../engine/io/engine.ts';
import type { SshTarget } from '../../engine/io/ssh.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { printLine, warn } from '../../output/io/output.ts';
import { versionInName } from '../checksums.ts';
import { type Facts, isMember } from '../facts.ts';
import { canSucceed } from '../lost-node.ts';
import { nodePorts } from '../ports.ts';
import { versionSkew } from '../version-skew.ts';
import { confirmVoter, joinServer, joinToken, makeVoter } from './enroll.ts';
import { install, needsPackage, type SetupOptions } from './install.ts';
import { examine, updateNode } from './nodes.ts';
import { fileNameOf } from './package-files.ts';
import { type PackageSource, preparePackages } from './packages.ts';
import { withCheckedServers } from './preflight.ts';
import { prepareNew, reportSupport } from './prepare.ts';
import { offerReplacements, type Replacements, replaceNodes } from './replace.ts';
import { warnAboutQuorum } from './roles.ts';
import { nameOf, report, type Server } from './server.ts';
import { rememberServer, sharedAddress, warnAboutOtherContexts } from './stored-addresses.ts';
import { type PrivateMember, testPaths } from './test-paths.ts';

export type AddOptions = SetupOptions &
  Readonly<{
    isManager: boolean;
    /** Whether a reinstalled server replaces its old node without a prompt. */
    replace: boolean;
    /** The context that receives the addresses of the new nodes. */
    context: string | undefined;
    /** Set for `node replace`, which removes the old node itself. `labels` are added to the new node. */
    successor?: Readonly<{
      of: NodeJson;
      labels: Readonly<Record<string, string>>;
      /** Throws if a server with this host name cannot replace the node. It is called before any change. */
      check(hostname: string): Promise<void>;
    }>;
  }>;

/** Installs Shoal on the servers in parallel, and joins them to the cluster. A failure on one does not stop the others. Returns the IDs of their nodes. */
export async function addNodes(
  api: Engine,
  targets: readonly SshTarget[],
  options: AddOptions,
): Promise<string[]> {
  const { isManager, successor } = options;
  const [cluster, nodes] = await Promise.all([
    api.get<ClusterJson>('/swarm'),
    api.get<NodeJson[]>('/nodes'),
  ]);
  joinToken(cluster, isManager);
  const managers = nodes.flatMap(({ ManagerStatus }) =>
    ManagerStatus?.Addr ? [parseAddress(ManagerStatus.Addr, CONTROL_PORT)] : [],
  );
  const hasMesh = cluster.Spec.Mesh?.Enabled === true;
  const vxlanPort = cluster.DataPathPort || undefined;
  let privateMembers: readonly PrivateMember[] = [];
  const becomesManager = isManager || successor?.of.Spec.Role === 'manager';
  const preflight = {
    ...options,
    isManager: becomesManager,
    ports: nodePorts(becomesManager, hasMesh, vxlanPort),
    managers,
    // A node that is down can be the server's own earlier node.
    hostnames: nodes.filter(({ Status }) => Status.State !== 'down').map(hostnameOf),
    isOwn: ({ membership }: Facts) => nodes.some(({ ID }) => ID === membership?.NodeID),
    async examine(servers: readonly Server[]) {
      const { context } = options;
      const contextAddresses = context === undefined ? [] : requireContext(context).managers;
      const test = {
        ...options,
        isManager: becomesManager,
        nodes,
        hasMesh,
        vxlanPort,
        contextAddresses,
      };
      const result = await testPaths(servers, test);
      privateMembers = result.privateMembers;
      return result;
    },
  };
  return withCheckedServers(targets, preflight, async (servers) => {
    const member = nodes.find(({ ID }) => ID === servers[0]?.facts.membership?.NodeID);
    if (successor && member && !canSucceed(member, successor.of))
      throw new Error(
        `${hostnameOf(member)} is already a node of the cluster, so it cannot replace ${hostnameOf(successor.of)}: name a new server. No server was changed`,
      );
    for (const { facts } of servers) await successor?.check(facts.hostname);
    const others = nodes.filter(({ ID }) => ID !== successor?.of.ID);
    const replacements = await offerReplacements(api, servers, others, options.replace);
    for (const server of servers.filter(({ facts }) => !isMember(facts)))
      warnAboutOtherContexts(server, options.context);
    await warnAboutVersions(api, servers.filter(needsPackage), options.packages);
    const packageOf = await preparePackages(servers.filter(needsPackage), options.packages);
    // Raft changes its membership by one manager at a time.
    const joins = new Limiter(isManager ? 1 : servers.length);
    const ids = new Map<Server, string>();
    const prepared = new Set<Server>();
    const added = await eachServer(servers, async (server) => {
      await install(server, packageOf, hasMesh);
      if (!isMember(server.facts) && (await prepareNew(server, options.disk))) prepared.add(server);
      const remotes = managers
        .filter(({ host }) => server.facts.reachableManagers.includes(host))
        .map(({ host, port }) => joinHostPort(host, port));
      const id = await joins.run(() => enroll(api, server, remotes, replacements, options));
      if (isManager) await confirmVoter(api, server, id);
      ids.set(server, id);
    });
    await usePrivateNetworks(api, privateMembers, ids);
    const downAddresses = nodes.flatMap(({ Status, ManagerStatus }) => [
      ...(Status.State === 'down' && Status.Addr ? [Status.Addr] : []),
      ...(ManagerStatus?.Reachability === 'unreachable' && ManagerStatus.Addr
        ? [ManagerStatus.Addr]
        : []),
    ]);
    const healthy = await eachServer(added, async (server) => {
      // A repeated command can name the only node of the cluster.
      const hasPeers = nodes.some(({ ID }) => ID !== server.facts.membership?.NodeID);
      const problem = await examine(server, { hasMesh: hasMesh && hasPeers, downAddresses });
      if (problem !== undefined) throw new Error(problem);
      if (prepared.has(server)) await reportSupport(api, server, ids.get(server) ?? '');
    });
    for (const { target } of added) printLine(`${nameOf(target)} is a node of the cluster.`);
    if (isManager) await warnAboutQuorum(api);
    const failed = servers.filter((server) => !healthy.includes(server));
    if (failed.length === 0) return [...ids.values()];
    const names = failed.map(({ target }) => nameOf(target)).join(', ');
    throw new Error(`the setup of ${names} is incomplete: fix the cause and repeat the command`);
  });
}

async function warnAboutVersions(
  api: Engine,
  servers: readonly Server[],
  { locations }: PackageSource,
): Promise<void> {
  if (servers.length === 0) return;
  const { Nodes: nodes } = await api.get<MaintenanceJson>(MAINTENANCE_PATH);
  for (const { facts, target } of servers) {
    const location = locations.get(facts.architecture);
    const version = location === undefined ? SHOAL_VERSION : versionInName(fileNameOf(location));
    const warning = version && versionSkew(nameOf(target), version, nodes);
    if (warning) warn(warning);
  }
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

/** Returns the ID of the server's node. */
async function enroll(
  api: Engine,
  server: Server,
  remotes: readonly string[],
  replacements: Replacements,
  { isManager, context, successor }: AddOptions,
): Promise<string> {
  // A replacement joins as a worker, so that the old manager is removed before the new one votes.
  const isReplacement = (replacements.get(server) ?? []).length > 0;
  const id = await joinServer(api, server, remotes, isManager && !isReplacement);
  await replaceNodes(api, server, id, replacements);
  await addLabels(api, id, {
    ...successor?.labels,
    [SSH_ADDRESS_LABEL]: await sharedAddress(server),
  });
  if (isManager) await makeVoter(api, server, id);
  await rememberServer(context, server, await api.get<NodeJson>(`/nodes/${id}`));
  return id;
}

/** Lets the mesh use the private networks of the servers that have joined. `ids` has their node IDs. */
async function usePrivateNetworks(
  api: Engine,
  members: readonly PrivateMember[],
  ids: ReadonlyMap<Server, string>,
): Promise<void> {
  const hasJoined = ({ owner }: PrivateMember) => 'target' in owner && ids.has(owner);
  const used = new Set(members.filter(hasJoined).map(({ network }) => network));
  for (const { owner, network, address } of members) {
    const id = 'target' in owner ? ids.get(owner) : owner.ID;
    if (id === undefined || !used.has(network)) continue;
    if ('target' in owner) report(owner, `the mesh uses the private network at ${address}`);
    await addLabels(api, id, {
      [PRIVATE_NETWORK_LABEL]: network,
      [PRIVATE_ADDRESS_LABEL]: address,
    });
  }
}

function addLabels(api: Engine, id: string, labels: Record<string, string>): Promise<void> {
  return updateNode(api, id, (spec) => ({ ...spec, Labels: { ...spec.Labels, ...labels } }));
}
