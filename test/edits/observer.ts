import { appendFileSync, existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { NetworkJson } from '../../shared/docker/api/engine.ts';
import type { ProblemsJson } from '../../shared/docker/api/problems.ts';
import type { ServiceJson, TaskJson } from '../../shared/docker/api/swarm.ts';
import type { Host } from '../e2e/support/cluster.ts';
import { until } from '../support/until.ts';
import type { Author } from './author.ts';
import type { EditHosts } from './hosts.ts';
import { responderOf } from './probes.ts';
import { SEED_FILE, SETTINGS } from './project.ts';
import {
  type Container,
  type DataMount,
  networkText,
  type Problem,
  type Report,
  type Snapshot,
} from './snapshot.ts';

const SETTLE_MS = 60_000;
/** A proxy holds the requests for a service that has no task. */
const PROBE_MS = 1_000;
const VISIT_MS = 30_000;

type Inspected = Readonly<{
  Id: string;
  Image: string;
  State: Readonly<{ Pid: number }>;
  Config: Readonly<{ Hostname: string; Image: string; Labels: Readonly<Record<string, string>> }>;
  NetworkSettings: Readonly<{ Networks: Readonly<Record<string, unknown>> }>;
  Mounts: readonly Readonly<{ Name?: string; Source: string; Destination: string; RW: boolean }>[];
}>;
/** `proc` is the directory of the container's first process in its host's `/proc`. */
type Running = Inspected & Readonly<{ host: string; proc: string }>;

/** Looks into the containers of one stack, and connects to its ports. It starts no process. */
export class Observer {
  readonly #hosts: EditHosts;
  readonly #author: Pick<Author, 'stack' | 'ports' | 'hostNames'>;
  readonly #filter: string;
  #reports = 0;
  #running = new Map<string, Running>();

  constructor(hosts: EditHosts, author: Pick<Author, 'stack' | 'ports' | 'hostNames'>) {
    this.#hosts = hosts;
    this.#author = author;
    const label = [`com.docker.stack.namespace=${author.stack}`];
    this.#filter = `filters=${encodeURIComponent(JSON.stringify({ label }))}`;
  }

  /** Returns the stack's objects of a kind, such as `services`. */
  list<T>(kind: string, host: Host = this.#hosts.manager): Promise<T> {
    return this.#hosts.request<T>(host, 'GET', `/${kind}?${this.#filter}`);
  }

  /**
   * Waits until the hosts have applied the services, and returns what they then run. The specs only determine how long to
   * wait, so that a late effect of one command is not attributed to the next one.
   */
  settled(): Promise<Snapshot> {
    return until('the hosts to apply the services', () => this.#snapshot(), SETTLE_MS);
  }

  /** Like `settled`, but first waits until an update that nobody follows has given a service a variable. */
  settledWith(service: string, variable: string, value: string): Promise<Snapshot> {
    const updated = async () => {
      const snapshot = await this.#snapshot();
      const own = snapshot.containers.filter((each) => each.service === this.#short(service));
      return own.every(({ variables }) => variables[variable] === value) && snapshot;
    };
    return until(`${service} to be updated`, updated, SETTLE_MS);
  }

  /** Returns the problems of the stack's services, without those that are only advice. */
  async problems(): Promise<Problem[]> {
    const { manager } = this.#hosts;
    const { Problems } = await this.#hosts.request<ProblemsJson>(manager, 'GET', '/problems');
    return Problems.filter(
      ({ Object: { Stack }, Severity }) => Stack === this.#author.stack && Severity !== 'info',
    ).map(({ Object: { Name }, Kind: kind, Cause: cause, Remedy: remedy }) => ({
      service: this.#short(Name),
      ...{ kind, cause, remedy },
    }));
  }

  /** Looks into the containers of the last snapshot again. */
  containers(): Container[] {
    return [...this.#running.values()].map((each) => this.#look(each));
  }

  /** Has a container append a row to one of its mounts, and waits until the container has recorded the write. */
  async write({ id }: Container, { path, volume }: DataMount, row: string): Promise<void> {
    const root = `${this.#running.get(id)?.proc}/root`;
    // Opening a FIFO for both directions does not block.
    appendFileSync(`${root}/requests`, `${path} ${row}\n`, { flag: 'r+' });
    const isRecorded = async () => linesOf(`${root}/journal`).includes(row);
    await until(`${row} to be recorded`, isRecorded, SETTLE_MS);
    if (/^[0-9a-f]{64}$/.test(volume)) await this.#awaitName(id, path);
  }

  /** Waits until a written anonymous volume has the name of its slot, and the managers have recorded that. */
  async #awaitName(id: string, path: string): Promise<void> {
    const running = this.#running.get(id);
    const host = this.#hosts.cluster.hosts.find(({ name }) => name === running?.host);
    if (running === undefined || host === undefined) return;
    const taskPath = `/tasks/${running.Config.Labels['com.docker.swarm.task.id']}`;
    const isNamed = async () => {
      const { Spec } = await this.#hosts.request<TaskJson>(this.#hosts.manager, 'GET', taskPath);
      return Spec.ContainerSpec?.Mounts?.some(({ Source, Target }) => Source && Target === path);
    };
    await until(`the volume at ${path} to be kept`, isNamed, SETTLE_MS);
    const { Mounts } = await this.#hosts.request<Inspected>(host, 'GET', `/containers/${id}/json`);
    this.#running.set(id, { ...running, Mounts });
  }

  /** Visits endpoints once on each host, as a patient visitor does, and returns those that fail. */
  async unanswered(endpoints: readonly string[]): Promise<string[]> {
    const visits = this.#hosts.cluster.hosts.flatMap(({ name, address }) =>
      endpoints.map(async (endpoint) =>
        (await responderOf(address, endpoint, VISIT_MS)) ? [] : [`${endpoint} on ${name}`],
      ),
    );
    return (await Promise.all(visits)).flat();
  }

  /** Asks the program in each container of the last snapshot what it runs with, and adds the container's networks. */
  async reports(): Promise<Report[]> {
    const networks = await this.list<NetworkJson[]>('networks');
    const id = String(++this.#reports);
    const ask = async (running: Running): Promise<Report> => {
      const root = `${running.proc}/root`;
      appendFileSync(`${root}/requests`, `report ${id}\n`, { flag: 'r+' });
      const read = async () => {
        const lines = linesOf(`${root}/dev/shm/report`);
        return lines.at(-1) === `end=${id}` && lines;
      };
      const lines = await until(`a report of ${running.Id}`, read, SETTLE_MS);
      const values = Object.fromEntries(lines.map((line) => line.split('=')));
      const attached = networks
        .filter(
          ({ Name }) => Name in running.NetworkSettings.Networks && !Name.endsWith('_default'),
        )
        .map(({ Name, Internal }) => networkText(Name, Internal === true));
      if (attached.length > 0) values.networks = attached.sort().join();
      return { service: this.#short(serviceOf(running)), values };
    };
    return Promise.all([...this.#running.values()].map(ask));
  }

  async #snapshot(): Promise<Snapshot> {
    const services = await this.list<ServiceJson[]>('services');
    const listed = await Promise.all(
      this.#hosts.cluster.hosts.map((host) => this.#runningOn(host)),
    );
    const running = listed.flat().sort((a, b) => a.Id.localeCompare(b.Id));
    this.#running = new Map(running.map((each) => [each.Id, each]));
    const wanted = services.flatMap(({ Spec }) =>
      Array.from({ length: Spec.Mode.Replicated?.Replicas ?? 0 }, () => Spec.Name),
    );
    const isUpdating = services.some(({ UpdateStatus }) =>
      ['updating', 'rollback_started'].includes(UpdateStatus?.State ?? ''),
    );
    if (isUpdating || !isDeepStrictEqual(running.map(serviceOf).sort(), wanted.sort()))
      throw new Error(`${running.map(serviceOf)} are running, and ${wanted} should be`);
    const containers = this.containers();
    const idle = services.filter(({ Spec }) => !wanted.includes(Spec.Name));
    const expected = Object.fromEntries(
      services
        .filter((service) => !idle.includes(service))
        .flatMap((service) =>
          this.#endpointsOf(service).map((endpoint) => [endpoint, this.#short(service.Spec.Name)]),
        ),
    );
    const answers = await Promise.all(this.#hosts.cluster.hosts.map((host) => this.#probe(host)));
    const [endpoints = {}] = answers;
    if (!answers.every((each) => isDeepStrictEqual(each, expected)))
      throw new Error(
        `the hosts serve ${JSON.stringify(answers)}, not ${JSON.stringify(expected)}`,
      );
    return { containers, idle: idle.map(({ Spec }) => this.#short(Spec.Name)).sort(), endpoints };
  }

  #short(name: string): string {
    return name.slice(this.#author.stack.length + 1);
  }

  #endpointsOf({ Spec }: ServiceJson): string[] {
    const ports = (Spec.EndpointSpec?.Ports ?? []).filter(({ Name }) => !Name?.includes('host-ip'));
    const hostNames = Spec.Labels?.['shoal.http.host']?.split(/[, ]+/) ?? [];
    const published = ports.map(
      ({ PublishedPort, Protocol }) => `${PublishedPort}${Protocol === 'udp' ? '/udp' : ''}`,
    );
    return [...published, ...hostNames];
  }

  async #runningOn(host: Host): Promise<Running[]> {
    const listed = await this.list<Readonly<{ Id: string }>[]>('containers/json', host);
    const inspect = async (id: string): Promise<Running> => {
      const found = await this.#hosts.request<Inspected>(host, 'GET', `/containers/${id}/json`);
      const init = readFileSync(join(dirname(host.socket), 'init.pid'), 'utf8').trim();
      const proc = `/proc/${init}/root/proc/${found.State.Pid}`;
      if (!statSync(`${proc}/root/requests`).isFIFO()) throw new Error(`${id} is starting`);
      return { ...found, host: host.name, proc };
    };
    return Promise.all(listed.map(({ Id }) => this.#running.get(Id) ?? inspect(Id)));
  }

  #look(running: Running): Container {
    const { Id, Image, Config, Mounts, host, proc } = running;
    const root = `${proc}/root`;
    const environment = readFileSync(`${proc}/environ`, 'utf8').split('\0');
    const mounts = Mounts.filter(({ Destination }) => Destination.startsWith('/data')).map(
      ({ Name = '', Source, Destination, RW }) => ({
        path: Destination,
        volume: Name,
        directory: Source,
        isWritable: RW,
        rows: rowsIn(root + Destination),
      }),
    );
    const seeds = mounts.flatMap(({ path, volume }) =>
      linesOf(`${root}${path}/${SEED_FILE}`).map((line) => [
        /dir\d+/.exec(volume)?.[0] ?? path,
        line,
      ]),
    );
    return {
      id: Id,
      host,
      service: this.#short(serviceOf(running)),
      slot: Number(Config.Labels['com.docker.swarm.task.name']?.split('.')[1]),
      image: Config.Image.replace(/@.*/, ''),
      imageId: Image,
      variables: Object.fromEntries(
        environment
          .filter((entry) => entry !== '' && !entry.startsWith('HOSTNAME='))
          .map((entry) => entry.split('=')),
      ),
      secrets: filesIn(`${root}/run/secrets`),
      files: { ...filesIn(`${root}${SETTINGS}`), ...Object.fromEntries(seeds) },
      mounts,
      networks: Object.keys(running.NetworkSettings.Networks)
        .filter((name) => name.startsWith(`${this.#author.stack}_`))
        .sort(),
    };
  }

  /** Returns the service that answers on a host, for each port and host name that the project has ever had. */
  async #probe({ address }: Host): Promise<Record<string, string>> {
    const { ports, hostNames } = this.#author;
    const endpoints = [...[...ports].flatMap((port) => [`${port}`, `${port}/udp`]), ...hostNames];
    const answers = await Promise.all(
      endpoints.map(async (one) => [one, await responderOf(address, one, PROBE_MS)] as const),
    );
    const running = [...this.#running.values()];
    return Object.fromEntries(
      answers.flatMap(([endpoint, hostname]) => {
        if (hostname === undefined) return [];
        const container = running.find(({ Config }) => Config.Hostname === hostname);
        return [[endpoint, container ? this.#short(serviceOf(container)) : hostname]];
      }),
    );
  }
}

/** Returns the rows that the directories of a snapshot have now, whether or not they are mounted. */
export function rowsOnDisk({ containers }: Snapshot): Set<string> {
  const directories = containers.flatMap(({ mounts }) => mounts.map(({ directory }) => directory));
  return new Set(directories.flatMap((directory) => rowsIn(directory)));
}

export const rowsIn = (directory: string): string[] => linesOf(`${directory}/rows`);

const serviceOf = ({ Config }: Inspected) => Config.Labels['com.docker.swarm.service.name'] ?? '';

function linesOf(file: string): string[] {
  return existsSync(file) ? readFileSync(file, 'utf8').split('\n').filter(Boolean) : [];
}

function filesIn(directory: string): Record<string, string> {
  const names = existsSync(directory) ? readdirSync(directory) : [];
  return Object.fromEntries(
    names.map((name) => [name, readFileSync(join(directory, name), 'utf8')]),
  );
}
