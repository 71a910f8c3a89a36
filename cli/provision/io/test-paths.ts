import { randomBytes } from 'node:crypto';
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import {
  PRIVATE_ADDRESS_LABEL,
  PRIVATE_NETWORK_LABEL,
  SSH_ADDRESS_LABEL,
} from '../../../shared/labels/names.ts';
import { isPublic } from '../../../shared/model/network/public-address.ts';
import { parseAddress } from '../../../shared/net/address.ts';
import { CONTROL_PORT } from '../../../shared/process/manager-start.ts';
import { parseSshTarget, sshArguments } from '../../engine/io/ssh.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { advertiseAddress } from '../address.ts';
import { type Facts, factsScript, isMember, parseFacts } from '../facts.ts';
import { type Machine, pathFindings, portProbes } from '../paths.ts';
import { dataPort, nodePorts } from '../ports.ts';
import {
  assignPrivateNetworks,
  type PrivateLink,
  privateProbes,
  sharesNetworkWithManager,
} from '../private-network.ts';
import { measure } from './measure.ts';
import type { Examined } from './preflight.ts';
import { nameOf, report, type Server } from './server.ts';
import { Shell } from './shell.ts';

/** Maximum number of existing nodes that take part in a test. Each one costs an SSH login. */
const MAX_PEERS = 9;
const LOGIN_TIMEOUT_SECONDS = 15;

export type PathTest = Readonly<{
  nodes: readonly NodeJson[];
  hasMesh: boolean;
  vxlanPort: number | undefined;
  /** Whether the servers are to become managers. */
  isManager: boolean;
  /** The value of `--advertise-addr`. */
  advertise: string | undefined;
  /** The SSH addresses in the current context. They are tried for a manager whose label does not work. */
  contextAddresses: readonly string[];
}>;

/** The private network that a server or an existing node is to use for the mesh. */
export type PrivateMember = PrivateLink & Readonly<{ owner: Server | NodeJson }>;

type Login = Readonly<{ shell: Shell; facts: Facts }>;

/** Tests the paths between the servers and the cluster, and chooses each server's address. It changes no machine. */
export async function testPaths(
  servers: readonly Server[],
  test: PathTest,
): Promise<Examined & Readonly<{ privateMembers: readonly PrivateMember[] }>> {
  const { nodes, hasMesh, vxlanPort } = test;
  const nodeOf = ({ facts }: Server) => nodes.find(({ ID }) => ID === facts.membership?.NodeID);
  // The other servers have a problem that stops the command.
  const usable = servers.filter(
    (server, index) =>
      server.facts.isRoot &&
      server.advertise !== undefined &&
      (!isMember(server.facts) || nodeOf(server) !== undefined) &&
      servers.findIndex((other) => isSameServer(other, server)) === index,
  );
  if (usable.length === 0) return { servers, findings: [], privateMembers: [] };
  const peers = peersOf(test, usable);
  for (const server of usable) report(server, 'testing the paths to the other nodes');
  const logins = await logIn(peers, test.contextAddresses);
  try {
    const owners = new Map<Machine, Server | NodeJson>();
    const shells = new Map<Machine, Shell | undefined>();
    const addServer = (server: Server): Machine => {
      const isManager = test.isManager || nodeOf(server)?.ManagerStatus !== undefined;
      const machine = {
        name: nameOf(server.target),
        address: server.advertise ?? '',
        publicAddress: [server.dialed.address].find(isPublic),
        isManager,
        isNamed: true,
        ports: nodePorts(isManager, hasMesh, vxlanPort),
        facts: server.facts,
      };
      owners.set(machine, server);
      shells.set(machine, server.shell);
      return machine;
    };
    const existing = peers.map((node): Machine => {
      const { ManagerStatus: manager } = node;
      const control = manager && parseAddress(manager.Addr ?? '', CONTROL_PORT).port;
      const machine = {
        name: hostnameOf(node),
        address: node.Status.Addr ?? '',
        publicAddress: undefined,
        isManager: manager !== undefined,
        isNamed: false,
        ports: nodePorts(manager !== undefined, hasMesh, vxlanPort, control),
        facts: logins.get(node.ID)?.facts,
      };
      owners.set(machine, node);
      shells.set(machine, logins.get(node.ID)?.shell);
      return machine;
    });
    const shellOf = (machine: Machine) => shells.get(machine);

    const named = new Map(usable.map((server) => [server, addServer(server)]));
    const first = [...existing, ...named.values()];
    const discovered = await measure(privateProbes(first, dataPort(hasMesh, vxlanPort)), shellOf);
    const manager = nodes.find(({ ManagerStatus }) => ManagerStatus)?.Status.Addr;
    const chosen = servers.map((server) => {
      const { facts, dialed } = server;
      const machine = named.get(server);
      if (machine === undefined || isMember(facts) || test.advertise !== undefined) return server;
      const isShared = sharesNetworkWithManager(machine, discovered);
      const advertise = advertiseAddress(facts, dialed, manager, isShared);
      if (advertise === server.advertise) return server;
      const moved = { ...server, advertise };
      named.set(server, addServer(moved));
      return moved;
    });

    const machines = [...existing, ...named.values()];
    const outcomes = await measure(portProbes(machines), shellOf);
    const findings = pathFindings(outcomes, hasMesh).flatMap(({ server, ...finding }) => {
      const owner = owners.get(server);
      return owner !== undefined && 'target' in owner ? { ...finding, target: owner.target } : [];
    });

    const known = new Map(
      machines.flatMap((machine) => {
        const owner = owners.get(machine);
        const link = privateLinkOf(owner && 'target' in owner ? nodeOf(owner) : owner);
        return link === undefined ? [] : [[machine, link] as const];
      }),
    );
    const newName = () => randomBytes(4).toString('hex');
    const links = hasMesh ? assignPrivateNetworks(machines, discovered, known, newName) : [];
    const privateMembers = [...links].flatMap(([machine, link]) => {
      const owner = owners.get(machine);
      return owner === undefined ? [] : { ...link, owner };
    });
    return { servers: chosen, findings, privateMembers };
  } finally {
    for (const { shell } of logins.values()) shell.close();
  }
}

function isSameServer(a: Server, b: Server): boolean {
  return a.advertise === b.advertise && a.facts.hostname === b.facts.hostname;
}

function privateLinkOf(node: NodeJson | undefined): PrivateLink | undefined {
  const { [PRIVATE_NETWORK_LABEL]: network, [PRIVATE_ADDRESS_LABEL]: address } =
    node?.Spec.Labels ?? {};
  return network && address ? { network, address } : undefined;
}

/** Returns the nodes to test the paths to. With the mesh, the managers are enough, because they relay for the workers. */
function peersOf({ nodes, hasMesh }: PathTest, servers: readonly Server[]): NodeJson[] {
  // A node at a server's address is that server, or its predecessor before a reinstallation.
  const isNamed = ({ ID, Status }: NodeJson) =>
    servers.some(
      ({ facts, advertise }) => facts.membership?.NodeID === ID || advertise === Status.Addr,
    );
  const live = nodes.filter((node) => node.Status.State === 'ready' && !isNamed(node));
  const workers = live.filter(
    ({ ManagerStatus, Status }) => !hasMesh && !ManagerStatus && !Status.OutwardOnly,
  );
  return [...live.filter(({ ManagerStatus }) => ManagerStatus), ...workers].slice(0, MAX_PEERS);
}

/** Returns a shell on each node that the client can log in to without a prompt, by node ID. */
async function logIn(
  nodes: readonly NodeJson[],
  contextAddresses: readonly string[],
): Promise<Map<string, Login>> {
  const logins = new Map<string, Login>();
  const attempt = async (address: string) => {
    const args = sshArguments(parseSshTarget(address), 'sh', LOGIN_TIMEOUT_SECONDS);
    const shell = await Shell.open('ssh', ['-o', 'BatchMode=yes', ...args]);
    let isKept = false;
    try {
      const facts = parseFacts(await shell.run(factsScript([])), 0, 0);
      // The address can lead to another server by now.
      const id = facts.membership?.NodeID ?? '';
      isKept = !logins.has(id) && nodes.some(({ ID }) => ID === id);
      if (isKept) logins.set(id, { shell, facts });
    } finally {
      if (!isKept) shell.close();
    }
  };
  // The findings report the paths of a node without a login as untested.
  const labeled = nodes.flatMap(({ Spec }) => Spec.Labels?.[SSH_ADDRESS_LABEL] ?? []);
  await Promise.allSettled(labeled.map(attempt));
  if (nodes.some(({ ID, ManagerStatus }) => ManagerStatus && !logins.has(ID)))
    await Promise.allSettled(contextAddresses.filter((one) => !labeled.includes(one)).map(attempt));
  return logins;
}
