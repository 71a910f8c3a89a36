/** Records what a container sees, with the functions of probe/observe.sh. */

import { execFile } from 'node:child_process';
import { dirname, posix } from 'node:path';
import type { Container, Platform } from './platform.ts';
import { type Mount, mountsOf, type Project, type Service } from './project.ts';

/** Observed values by group and key, such as `environment` and `PATH`. */
export type View = Record<string, Record<string, string>>;

/** The first of the ports on which the probes report their service. Services can share a network namespace, so each has its own. */
const FIRST_PORT = 7900;
/** The probes never write to binds of these host paths. */
const SYSTEM_PATH = /^\/((proc|sys|dev|run|var\/run|var\/lib\/docker)(\/|$)|$)/;
/** Mount points that belong to the engine or the runtime. inside.test.ts compares them. */
const ENGINE_MOUNT =
  /^\/((proc|sys|dev|run\/secrets)(\/|$)|etc\/(hosts|hostname|resolv\.conf)$|(usr\/)?sbin\/docker-init$|$)/;

const quote = (word: string | number) => `'${String(word).replaceAll("'", `'\\''`)}'`;
const call = (name: string, ...args: readonly (string | number)[]) =>
  [name, ...args.map(quote)].join(' ');

/** Opens the ports of a new container. */
export async function openPorts(project: Project, container: Container): Promise<void> {
  const requests = [`name ${container.service}`, `tcp ${ownPort(project, container.service)}`];
  for (const { protocol, target } of serviceOf(project, container).ports ?? [])
    requests.push(`${protocol} ${target}`);
  await run(container, [call('probe ask', ...requests)]);
}

/** Writes a file that is named after `writer` to every mounted directory. */
export function writeToMounts(project: Project, container: Container, writer: string) {
  const targets = storageOf(project, serviceOf(project, container));
  return run(
    container,
    targets.map((target) => call('write', target, writer)),
  );
}

/** Returns the files of `writeToMounts` that a container sees. */
export function observeWriters(project: Project, container: Container): Promise<View> {
  const targets = storageOf(project, serviceOf(project, container));
  return run(
    container,
    targets.map((target) => call('writers', target)),
  );
}

/** Creates or removes an empty file. */
export async function setFile(container: Container, path: string, exists: boolean): Promise<void> {
  await run(container, [call(exists ? 'touch' : 'rm', path)]);
}

/** Returns a container's hostname and user, and the files in a directory. */
export function observeIdentity(container: Container, directory: string): Promise<View> {
  return run(container, [call('identity', directory)]);
}

/** Returns whether a container can bind to its service's name, and the service that responds under that name. */
export function observeOwnName(project: Project, container: Container): Promise<View> {
  const { service } = container;
  return run(container, [call('own_name', service, ownPort(project, service))]);
}

export async function exit(container: Container, code: number): Promise<void> {
  // dockerd can leave the stream of an exec open if the container exits during it.
  await run(container, [call('probe ask', `exit ${code}`)], { Detach: true });
}

/** Returns the properties of a container that do not depend on other containers. */
export async function observeContainer(project: Project, container: Container): Promise<View> {
  const service = serviceOf(project, container);
  const mounts = mountsOf(project, service);
  const inMemory = [
    '/dev/shm',
    ...(service.tmpfs ?? []).map((entry) => entry.split(':')[0] ?? ''),
    ...mounts.flatMap(({ type, target }) => (type === 'tmpfs' ? [target] : [])),
  ];
  const targets = [...new Set([...mounts.map(({ target }) => target), ...inMemory])];
  const files = [
    ...(service.secrets ?? []).map((f) => posix.resolve('/run/secrets', f.target ?? f.source)),
    ...(service.configs ?? []).map((f) => posix.resolve('/', f.target ?? f.source)),
  ];
  const attachments = Object.values(service.networks ?? {});
  const each = (name: string, values: readonly (string | undefined)[]) =>
    values.flatMap((value) => (value === undefined ? [] : [call(name, value)]));
  const { encoded, mountPoints, ...view } = await run(container, [
    'process',
    'default_route',
    ...each('mount_point', targets),
    ...each('size', inMemory),
    ...mounts.filter((m) => !isHostBind(project, m)).map(({ target }) => call('tree', target)),
    ...each('secret', files),
    ...each('sysctl_value', Object.keys(service.sysctls ?? {})),
    ...(service.devices ?? []).map(({ target }) => call('device', target)),
    ...each('hosts_entry', extraHosts(service)),
    ...each('resolver', [service.dns_search && 'search', service.dns_opt && 'options']),
    ...attachments.flatMap((network) => [
      ...each('address', [network?.ipv4_address, network?.ipv6_address]),
      ...each('interface', [network?.interface_name]),
    ]),
  ]);
  const decode = (text = '') => Buffer.from(text, 'base64').toString().split('\0').slice(0, -1);
  const variables = decode(encoded?.environment).map((entry) => entry.split(/=(.*)/s));
  const isDeclared = (path: string) =>
    [...targets, ...files].some((target) => `${path}/`.startsWith(posix.join('/', target, '/')));
  const undeclared = (mountPoints?.all ?? '')
    .split(' ')
    .filter((path) => !ENGINE_MOUNT.test(path) && !isDeclared(path));
  const { Config } = (await container.engine.request(`GET /containers/${container.id}/json`)).body;
  const labels = Object.keys(service.labels ?? {}).map((key) => [key, Config.Labels[key]]);
  return {
    ...view,
    process: { ...view.process, command: JSON.stringify(decode(encoded?.command)) },
    environment: Object.fromEntries(variables),
    labels: Object.fromEntries(labels),
    undeclaredMounts: Object.fromEntries(undeclared.map((path) => [path, 'mounted'])),
  };
}

/** Returns the service that responds under each name of the project, and the health checks and hooks that have run. */
export function observePeers(project: Project, container: Container, peers: readonly string[]) {
  const service = serviceOf(project, container);
  const links = (service.links ?? []).map((link) => link.split(':'));
  const names = peers.flatMap((peer) => {
    const { container_name, hostname, networks = {} } = project.services[peer] ?? {};
    const aliases = Object.values(networks).flatMap((network) => network?.aliases ?? []);
    const linked = links.flatMap(([target, alias]) => (target === peer ? [alias] : []));
    return [peer, container_name, hostname, ...aliases, ...linked].flatMap((name) =>
      // An entry of extra_hosts can have any address, so the probe must not connect to it.
      name === undefined || extraHosts(service).includes(name)
        ? []
        : [[name, ownPort(project, peer)] as const],
    );
  });
  const lookups = [...new Map(names)].map(([name, port]) => `${call('name', name, port)} &`);
  // Only the services that share a network namespace with this one respond on its loopback address.
  const neighbors = peers.map((peer) => call('neighbor', peer, ownPort(project, peer)));
  return run(container, ['commands', ...neighbors, ...lookups, 'wait']);
}

/** Returns the service that responds on each published port, from the container's own host and from another machine. */
export async function observePorts(
  project: Project,
  platform: Platform,
  container: Container,
  probe: string,
): Promise<View> {
  const { ports = [], network_mode } = serviceOf(project, container);
  const own = ownPort(project, container.service);
  const onHost = { target: own, published: `${own}`, protocol: 'tcp' };
  const dial = (...command: string[]) =>
    new Promise<string>((resolve) => {
      execFile('nsenter', command, (_, stdout) => resolve(stdout));
    });
  const { cluster, host } = container.engine.running;
  const views = [...ports, ...(network_mode === 'host' ? [onHost] : [])].map(async (port) => {
    const number = port.published ?? (await platform.assignedPort(project, container, port));
    const to = (address: string) => [probe, 'dial', port.protocol, address, number];
    const [loopback, ...remote] = await Promise.all([
      dial(`--net=/run/netns/shoal-${cluster.name}-${host.name}`, ...to('127.0.0.1')),
      ...platform.engines.map(({ running }) => dial('--', ...to(running.host.address))),
    ]);
    const network = [...new Set(remote.filter((name) => name !== ''))].sort().join(' ');
    const key = `ports ${port.published ?? 'any'}:${port.target}/${port.protocol}`;
    return [key, { loopback: loopback || 'closed', network: network || 'closed' }] as const;
  });
  return Object.fromEntries(await Promise.all(views));
}

/** Returns the payload of a multiplexed log or exec stream. The stream of a terminal is returned unchanged. */
export function demultiplex(bytes: Buffer): string {
  if ((bytes[0] ?? 0) > 2) return bytes.toString();
  const parts: Buffer[] = [];
  for (let at = 0; at + 8 <= bytes.length; at += 8 + bytes.readUInt32BE(at + 4))
    parts.push(bytes.subarray(at + 8, at + 8 + bytes.readUInt32BE(at + 4)));
  return Buffer.concat(parts).toString();
}

export function serviceOf({ services }: Project, { service }: Container): Service {
  return services[service] ?? {};
}

async function run({ engine, id }: Container, lines: readonly string[], start = {}): Promise<View> {
  if (lines.length === 0) return {};
  const script = ['. /.probe/observe.sh', ...lines].join('\n');
  const body = { Cmd: ['/.probe/bin/sh', '-c', script], AttachStdout: true };
  const created = await engine.request(`POST /containers/${id}/exec`, { body });
  const started =
    created.status === 201
      ? await engine.request(`POST /exec/${created.body.Id}/start`, { body: start })
      : created;
  if (started.status !== 200) throw new Error(`cannot exec in ${id}: ${started.bytes}`);
  const view: View = {};
  for (const line of demultiplex(started.bytes).split('\n')) {
    const [group = '', key, value = ''] = line.split('\t');
    if (key !== undefined) view[group] = { ...view[group], [key]: value };
  }
  return view;
}

function ownPort({ services }: Project, service: string): number {
  return FIRST_PORT + Object.keys(services).indexOf(service);
}

function extraHosts({ extra_hosts = [] }: Service): string[] {
  return extra_hosts.map((entry) => entry.split(/[=:]/)[0] ?? '');
}

/** Reports whether a mount is a bind from outside the projects. The content of such a directory differs between hosts. */
function isHostBind({ directory }: Project, { type, source = '' }: Mount): boolean {
  return type === 'bind' && !source.startsWith(dirname(directory));
}

function storageOf(project: Project, service: Service): string[] {
  return mountsOf(project, service)
    .filter(({ type, source = '' }) => type !== 'bind' || !SYSTEM_PATH.test(source))
    .map(({ target }) => target);
}
