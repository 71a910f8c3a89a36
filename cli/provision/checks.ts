import { formatBinarySize } from '../../shared/docker/size.ts';
import { cidrsOverlap, parseCidr } from '../../shared/model/network/cidr.ts';
import { isInSubnet, isPublic } from '../../shared/model/network/public-address.ts';
import { isTooOld } from '../../shared/upgrade-path.ts';
import { PREVIOUS_RELEASE } from '../../shared/version.ts';
import { type Facts, isMember } from './facts.ts';
import { allowCommand, blockedPorts, type Port, portText } from './firewall.ts';
import { nodePorts } from './ports.ts';
import { LISTENER_NAME } from './probe-scripts.ts';

/** The checks whose problems `--skip-check` turns into warnings. */
export const SKIPPABLE = [
  'distribution',
  'clock',
  'memory',
  'disk',
  'ports',
  'firewall',
  'network',
] as const;

/** A problem stops the command before it changes any server. */
export type Finding = Readonly<{
  check:
    | (typeof SKIPPABLE)[number]
    | 'ssh'
    | 'sudo'
    | 'architecture'
    | 'docker'
    | 'cluster'
    | 'replication';
  level: 'problem' | 'warning';
  text: string;
  remedy: string;
}>;

export type Candidate = Readonly<{ facts: Facts; advertise: string | undefined }>;

export type Intent = Readonly<{
  isManager: boolean;
  /** The ports between the nodes. */
  ports: readonly Port[];
  /** The addresses of the managers. Empty for a new cluster. */
  managers: readonly string[];
  /** The host names of the cluster's nodes. */
  hostnames: readonly string[];
  /** Reports whether a server that is already in a cluster is in the intended one. */
  isOwn(facts: Facts): boolean;
}>;

const HTTP_PORTS: readonly Port[] = [
  { port: 80, protocol: 'tcp' },
  { port: 443, protocol: 'tcp' },
];
/** The first releases with HAProxy 2.6. */
const MINIMUM_RELEASES = new Map([
  ['debian', 12],
  ['ubuntu', 24],
]);
const MIN_FREE_BYTES = 2 * 2 ** 30;
/** Building the package takes 720 MiB. A server of 1 GB reports about 950. */
const MIN_MEMORY_BYTES = 800 * 2 ** 20;
/** `shoal doctor` reports a problem from the same difference. */
const MAX_CLOCK_OFFSET_MS = 30_000;
const DEFAULT_BRIDGE_SUBNET = '172.17.0.0/16';

const finding =
  (level: Finding['level']) =>
  (check: Finding['check'], text: string, remedy: string): Finding[] => [
    { check, level, text, remedy },
  ];
export const problem = finding('problem');
const warning = finding('warning');

/** Returns everything that prevents a server from becoming a node. `others` are the other servers of the same command. */
export function checkServer(
  server: Candidate,
  others: readonly Candidate[],
  intent: Intent,
): Finding[] {
  const { facts } = server;
  const access = [...sudo(facts), ...version(facts)];
  const foreign = isMember(facts) ? membership(facts, intent) : [];
  if (foreign.length > 0) return [...access, ...foreign];
  // A user without root cannot ask shoald, so an installed Shoal counts as running.
  const isRunning = facts.isRoot ? facts.membership !== undefined : facts.shoal === 'installed';
  const basic = [
    ...access,
    ...(isRunning ? [] : [...distribution(facts), ...architecture(facts)]),
    ...clock(facts),
    ...memory(facts),
    ...disk(facts),
  ];
  // Another user sees neither the firewall, nor the programs that listen, nor whether the server is in a cluster.
  if (!facts.isRoot) return basic;
  return [
    ...basic,
    ...docker(facts),
    ...ports(facts, intent),
    ...firewall(facts),
    ...network(server, others, intent),
    ...sshRoute(facts),
  ];
}

function sudo({ isRoot }: Facts): Finding[] {
  if (isRoot) return [];
  return problem(
    'sudo',
    'the user is not root, and cannot run sudo without a password',
    'connect as root, or add "USER ALL=(ALL) NOPASSWD: ALL" to a file in /etc/sudoers.d',
  );
}

function version({ shoal, version }: Facts): Finding[] {
  if (shoal !== 'installed' || version === undefined || !isTooOld(version)) return [];
  return problem(
    'cluster',
    `the server has Shoal ${version}, but this client requires ${PREVIOUS_RELEASE} or later`,
    'upgrade the package on the server',
  );
}

function membership(facts: Facts, intent: Intent): Finding[] {
  if (!facts.isRoot) return [];
  if (facts.membership === undefined) {
    return problem(
      'cluster',
      'the server has the state of a cluster, but shoald does not respond',
      'run "systemctl start shoald" on the server',
    );
  }
  if (intent.isOwn(facts)) return [];
  if (intent.managers.length === 0 && facts.membership.ControlAvailable) {
    return problem(
      'cluster',
      'the server is already a manager of a cluster',
      'to manage that cluster from this computer, run "shoal context create NAME ssh://USER@HOST". To reuse the server, first remove it with "shoal node rm"',
    );
  }
  return problem(
    'cluster',
    `the server belongs to another cluster (node state: ${facts.membership.LocalNodeState})`,
    'remove it from that cluster with "shoal node rm", or run "shoal node leave" on the server',
  );
}

function distribution({ os, hasSystemd, hasIproute }: Facts): Finding[] {
  const name = os.PRETTY_NAME ?? 'this operating system';
  const remedy = 'use Debian 12 or later, or Ubuntu 24.04 or later';
  const minimum = MINIMUM_RELEASES.get(os.ID ?? '');
  const isDerived = minimum === undefined && /\b(debian|ubuntu)\b/.test(os.ID_LIKE ?? '');
  // Debian testing has no version number.
  const isOld = minimum !== undefined && Number.parseInt(os.VERSION_ID ?? '', 10) < minimum;
  if (isOld || (minimum === undefined && !isDerived)) {
    return problem('distribution', `${name} is not supported`, remedy);
  }
  return [
    ...(isDerived ? warning('distribution', `${name} is not tested`, remedy) : []),
    ...(hasSystemd ? [] : problem('distribution', 'systemd is not running', 'boot with systemd')),
    ...(hasIproute
      ? []
      : problem('distribution', 'iproute2 is missing', 'run "apt-get install iproute2"')),
  ];
}

function architecture({ architecture: name }: Facts): Finding[] {
  if (['amd64', 'arm64', 'x86_64', 'aarch64'].includes(name)) return [];
  return problem('architecture', `${name} is not supported`, 'use an amd64 or arm64 server');
}

function clock({ clockOffsetMs, isClockSynchronized }: Facts): Finding[] {
  const remedy = 'run chrony or systemd-timesyncd on the server';
  if (Math.abs(clockOffsetMs) >= MAX_CLOCK_OFFSET_MS) {
    const direction = clockOffsetMs > 0 ? 'ahead of' : 'behind';
    const text = `the clock is ${Math.round(Math.abs(clockOffsetMs) / 1000)} s ${direction} this computer's`;
    return isClockSynchronized
      ? warning('clock', text, "the server uses NTP, so check this computer's clock")
      : problem('clock', text, remedy);
  }
  if (isClockSynchronized !== false) return [];
  return warning('clock', 'the clock is not synchronized', remedy);
}

/** A server that already runs Shoal gets only a warning. */
function memory({ memoryBytes, shoal }: Facts): Finding[] {
  if (memoryBytes === 0 || memoryBytes >= MIN_MEMORY_BYTES) return [];
  return (shoal === 'installed' ? warning : problem)(
    'memory',
    `the server has only ${formatBinarySize(memoryBytes, ' ')} of memory`,
    'use a server with at least 1 GB',
  );
}

/** The limit includes the installation, so a server that is already a node gets only a warning. */
function disk(facts: Facts): Finding[] {
  const { freeBytes } = facts;
  if (freeBytes >= MIN_FREE_BYTES) return [];
  return (isMember(facts) ? warning : problem)(
    'disk',
    `/var/lib/shoal has only ${formatBinarySize(freeBytes, ' ')} of free space`,
    `free at least ${formatBinarySize(MIN_FREE_BYTES, ' ')}`,
  );
}

function docker({ hasDocker, listeners }: Facts): Finding[] {
  if (listeners.some(({ program, port }) => program === 'dockerd' && port === 7946)) {
    return problem(
      'docker',
      'Docker runs in Swarm mode, which uses the same ports as Shoal',
      'run "docker swarm leave", or follow the guide "Migrate from Docker or Swarm" to keep its services',
    );
  }
  if (!hasDocker) return [];
  return warning(
    'docker',
    'Docker is installed. Its containers keep running, and the docker client on the server keeps using Docker',
    'move its containers with "shoal migrate"',
  );
}

function ports(facts: Facts, intent: Intent): Finding[] {
  const isNode = isMember(facts);
  const ofWorker = nodePorts(false, false).map(({ port }) => port);
  // A node already has the ports of its role. A worker needs the two TCP ports of a manager for its promotion.
  const isNeeded = ({ port, protocol }: Port) =>
    !isNode ||
    (!facts.membership?.ControlAvailable && protocol === 'tcp' && !ofWorker.includes(port));
  const isOwn = (program: string) => program === LISTENER_NAME || (isNode && program === 'haproxy');
  const used = (wanted: readonly Port[]) =>
    wanted.flatMap((one) => {
      const user = facts.listeners.find(
        ({ port, protocol, program }) =>
          port === one.port && protocol === one.protocol && !isOwn(program),
      );
      return user
        ? [`port ${portText(one)} is in use${user.program && ` by ${user.program}`}`]
        : [];
    });
  return [
    ...used(intent.ports.filter(isNeeded)).flatMap((text) =>
      problem('ports', text, 'stop that program'),
    ),
    ...used(HTTP_PORTS).flatMap((text) =>
      warning('ports', text, 'stop that program, or this node cannot serve HTTP routes'),
    ),
  ];
}

/** The ports between the nodes are measured instead, in `paths.ts`. */
function firewall(facts: Facts): Finding[] {
  const blocked = blockedPorts(facts, HTTP_PORTS);
  if (blocked === undefined) return [];
  const { firewall: name, ports: closed, isCertain } = blocked;
  const command = allowCommand(facts, closed);
  return warning(
    'firewall',
    `${name} ${isCertain ? 'blocks' : 'might block'} ${closed.map(portText).join(', ')}`,
    command === undefined ? 'allow these ports in the input chain' : `run "${command}"`,
  );
}

function network(
  { facts, advertise }: Candidate,
  others: readonly Candidate[],
  { managers, isManager, hostnames }: Intent,
): Finding[] {
  const choose = 'set the address with --advertise-addr';
  if (advertise === undefined) return problem('network', 'the server has no IPv4 address', choose);
  const isNew = !isMember(facts);
  if (isNew && managers.length > 0 && facts.reachableManagers.length === 0) {
    return problem(
      'network',
      `the server cannot connect to any manager (${managers.join(', ')})`,
      "open the cluster's ports in the firewalls of the managers and of their provider",
    );
  }
  const becomesManager = isManager && !facts.membership?.ControlAvailable;
  if (becomesManager && managers.length > 0 && managers.every(isPublic) && !isPublic(advertise)) {
    return problem(
      'network',
      `the other nodes must be able to connect to a manager, but the server has only the private address ${advertise}`,
      isNew
        ? `add the server as a worker, or ${choose}`
        : `keep it as a worker, or remove it and ${choose}`,
    );
  }
  const twins = others.filter((other) => other.facts.hostname === facts.hostname);
  if (twins.some((other) => other.advertise === advertise)) {
    return problem('network', 'the command lists this server twice', 'list it once');
  }
  const namesakes = hostnames.filter((name) => name === facts.hostname).length - (isNew ? 0 : 1);
  if (twins.length === 0 && namesakes <= 0) return [];
  return warning(
    'network',
    `another ${twins.length > 0 ? 'server' : 'node'} also has the host name ${facts.hostname}`,
    'run "hostnamectl set-hostname NAME" and restart shoald, so that you can tell the nodes apart',
  );
}

/** Shoal's default bridge avoids the subnets of existing routes, but not the subnets behind the default route. */
function sshRoute({ ssh, routes }: Facts): Finding[] {
  if (!isInSubnet(ssh.client, DEFAULT_BRIDGE_SUBNET)) return [];
  const bridge = parseCidr(DEFAULT_BRIDGE_SUBNET);
  const isAvoided = routes.some((route) => {
    const cidr = parseCidr(route.includes('/') ? route : `${route}/32`);
    return cidr !== undefined && bridge !== undefined && cidrsOverlap(cidr, bridge);
  });
  if (isAvoided) return [];
  return problem(
    'network',
    `you connect from ${ssh.client}, and the container bridge ${DEFAULT_BRIDGE_SUBNET} would cut off this SSH connection`,
    'add a permanent route to your network on the server, so that Shoal chooses another subnet',
  );
}
