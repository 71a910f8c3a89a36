// Runs a project's commands with Docker Compose and with Shoal, and observes its replicas.

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import type { ProblemsJson } from '../../shared/docker/api/problems.ts';
import type { ComparedHosts } from '../differential/compose/hosts.ts';
import { filters } from '../differential/support/swarm.ts';
import type { Host, Output, TaskView, TestCluster } from '../e2e/support/cluster.ts';
import { type ContainerProcess, processOf, readRows } from './container-files.ts';
import type { Alert, Replica } from './judge.ts';
import { CONTAINER_FILES, type Project, type Service } from './project.ts';
import type { Command } from './project-chores.ts';

/** `container` is the id of Compose's container. `isStarting` is set until Shoal's task has been ready. */
export type Observed = Replica &
  Partial<ContainerProcess> &
  Readonly<{ container?: string; isStarting?: boolean }>;
export type Observation = Readonly<Record<string, readonly Observed[]>>;

export type Platform = Readonly<{
  run(project: Project, command: Command): Promise<Output>;
  remove(project: Project): Promise<Output>;
  observe(project: Project): Promise<Observation>;
  /** Kills the main process of a running replica, without the platform's knowledge. */
  crash(replica: Observed): Promise<void>;
}>;

export type PlanFinding = Readonly<{ code: string; text: string }>;

type Listed = Readonly<{ Id: string; Status: string; Labels: Readonly<Record<string, string>> }>;

export class ComposePlatform implements Platform {
  readonly #hosts: ComparedHosts;
  readonly host: Host;
  readonly #timeoutS: number;

  constructor(hosts: ComparedHosts, host: Host, timeoutS: number) {
    this.#hosts = hosts;
    this.host = host;
    this.#timeoutS = timeoutS;
  }

  run(project: Project, command: Command): Promise<Output> {
    if (command.kind === 'scale')
      return this.#compose(project, 'scale', '--no-deps', `${command.service}=${command.replicas}`);
    if (command.kind === 'restart') return this.#compose(project, 'restart', ...command.services);
    // Unlike Shoal, Compose would undo an earlier scale command if the file has no replica count.
    const counts = project.services.map(({ name, replicas }) => `--scale=${name}=${replicas}`);
    return this.#compose(project, 'up', '--detach', ...counts);
  }

  remove(project: Project): Promise<Output> {
    return this.#compose(project, 'down', '--volumes');
  }

  async observe(project: Project): Promise<Observation> {
    const cluster = this.#hosts.docker;
    const query = filters({ label: [`com.docker.compose.project=${project.stack}`] });
    const listed = await get<Listed[]>(cluster, this.host, `/containers/json?all=1&${query}`);
    return observeServices(project, (service) =>
      listed
        .filter(({ Labels }) => Labels['com.docker.compose.service'] === service.name)
        .map(async ({ Id, Status, Labels }) => ({
          number: Number(Labels['com.docker.compose.container-number']),
          state: Status,
          container: Id,
          ...(await lookInto(cluster, this.host, Id, service)),
        })),
    );
  }

  crash(replica: Observed): Promise<void> {
    return kill(this.#hosts.docker, [this.host], replica);
  }

  async reboot(): Promise<void> {
    for (const command of ['stop', 'start'])
      await this.#hosts.docker.local(command, '--host', this.host.name);
  }

  /** The client runs on the host, which has its own copy of the projects. */
  #compose({ stack }: Project, ...args: string[]): Promise<Output> {
    const { docker, projects, env } = this.#hosts;
    const variables = Object.entries({ ...env, DOCKER_HOST: `unix://${this.host.socket}` });
    const inProject = [
      'env',
      '-i',
      '-C',
      join(projects, stack),
      ...variables.map((v) => v.join('=')),
    ];
    const command = ['docker', 'compose', '--progress', 'quiet', ...args];
    return docker.exec(this.host, 'timeout', `${this.#timeoutS}`, ...inProject, ...command);
  }
}

export class ShoalPlatform implements Platform {
  /** The name of the host that is stopped. */
  stopped: string | undefined;

  readonly #hosts: ComparedHosts;
  readonly #checkout: string;
  readonly #timeoutS: number;
  #hostsByNode: ReadonlyMap<string, Host | undefined> | undefined;

  constructor(hosts: ComparedHosts, checkout: string, timeoutS: number) {
    this.#hosts = hosts;
    this.#checkout = checkout;
    this.#timeoutS = timeoutS;
  }

  /** The first host that runs. Every host is a manager. */
  get manager(): Host {
    return this.#hosts.shoal.hosts.find(({ name }) => name !== this.stopped) as Host;
  }

  run({ stack }: Project, command: Command): Promise<Output> {
    if (command.kind === 'deploy')
      return this.shoal(command.yes ? ['deploy', '--yes'] : ['deploy'], stack);
    if (command.kind === 'restart') return this.shoal(['restart', ...command.services], stack);
    return this.shoal(['scale', `${command.service}=${command.replicas}`], stack);
  }

  remove({ stack }: Project): Promise<Output> {
    return this.shoal(['stack', 'rm', '--yes', stack]);
  }

  async observe(project: Project): Promise<Observation> {
    const cluster = this.#hosts.shoal;
    const hosts = await this.#nodeHosts();
    const listed = new Map<string, readonly TaskView[]>();
    for (const { name } of project.services) {
      const service = `${project.stack}_${name}`;
      listed.set(name, await cluster.tasks(this.manager, service, ['running', 'ready']));
    }
    return observeServices(project, (service) =>
      [...Map.groupBy(listed.get(service.name) ?? [], ({ Slot }) => Slot)].map(
        async ([number, all]) => {
          // The task of a stopped host stays listed for as long as its replacement waits.
          const reachable = all.filter(({ NodeID }) => !this.#isStopped(hosts.get(NodeID)));
          const tasks = reachable.length > 0 ? reachable : all;
          const { NodeID, Status } = tasks[0] as TaskView;
          const state = tasks.map((task) => describe(task, hosts.get(task.NodeID))).join(', ');
          const [host, id] = [hosts.get(NodeID), Status.ContainerStatus?.ContainerID];
          // A slot with several tasks is in the middle of a replacement.
          if (tasks.length > 1) return { number, state };
          if (Status.State === 'pending' && Status.Err)
            return { number, state, waitsFor: Status.Err };
          if (this.#isStopped(host)) return { number, state, staysOnHost: true };
          if (Status.State !== 'running' || !host || !id) return { number, state };
          return {
            number,
            state,
            isStarting: Status.ReadyAt === undefined,
            ...(await lookInto(cluster, host, id, service)),
          };
        },
      ),
    );
  }

  crash(replica: Observed): Promise<void> {
    return kill(this.#hosts.shoal, this.#hosts.shoal.hosts, replica);
  }

  /** Returns the findings of the plan for a deployment of the project's files. */
  async plan({ stack }: Project): Promise<readonly PlanFinding[]> {
    const { code, stdout, stderr } = await this.shoal(['stack', 'diff', '--format', 'json'], stack);
    if (code !== 0) throw new Error(`shoal stack diff failed: ${stderr}`);
    return (JSON.parse(stdout) as { plan: PlanFinding[] }).plan;
  }

  /** Returns the problems of a stack that `shoal status` lists. */
  async alerts({ stack }: Project): Promise<Alert[]> {
    const { Problems } = await get<ProblemsJson>(this.#hosts.shoal, this.manager, '/problems');
    return Problems.filter(
      ({ Object: { Stack, Name } }) => Stack === stack || Name.startsWith(`${stack}_`),
    ).map(({ Kind, Cause }) => ({ kind: Kind, cause: Cause }));
  }

  /** Runs the checkout's client without a terminal, in the directory of `stack`. */
  shoal(args: readonly string[], stack = ''): Promise<Output> {
    const options = {
      cwd: join(this.#hosts.projects, stack),
      env: { ...this.#hosts.env, DOCKER_HOST: `unix://${this.manager.socket}` },
      timeout: this.#timeoutS * 1000,
      killSignal: 'SIGKILL',
      maxBuffer: 1 << 24,
    } as const;
    return new Promise((resolve) => {
      execFile(`${this.#checkout}/deploy/shoal`, args, options, (error, stdout, stderr) => {
        const note = error?.killed ? `the command has not ended in ${this.#timeoutS} s\n` : '';
        resolve({ code: error === null ? 0 : 1, stdout, stderr: stderr + note });
      });
    });
  }

  #isStopped(host: Host | undefined): boolean {
    return host !== undefined && host.name === this.stopped;
  }

  async #nodeHosts(): Promise<ReadonlyMap<string, Host | undefined>> {
    const cluster = this.#hosts.shoal;
    this.#hostsByNode ??= new Map(
      (await cluster.nodes(this.manager)).map(({ ID, Description }) => [
        ID,
        cluster.hosts.find(({ name }) => name === Description.Hostname),
      ]),
    );
    return this.#hostsByNode;
  }
}

function describe({ Status: { State, Err } }: TaskView, host: Host | undefined): string {
  return [State, host && `on ${host.name}`, Err && `(${Err})`].filter(Boolean).join(' ');
}

async function observeServices(
  { services }: Project,
  replicasOf: (service: Service) => Promise<Observed>[],
): Promise<Observation> {
  const entries = services.map(async (service) => {
    const replicas = await Promise.all(replicasOf(service));
    return [service.name, replicas.sort((a, b) => a.number - b.number)];
  });
  return Object.fromEntries(await Promise.all(entries));
}

async function lookInto(
  cluster: TestCluster,
  host: Host,
  id: string,
  { mounts }: Service,
): Promise<Pick<Observed, 'root' | 'pid' | 'running'>> {
  const found = await processOf(cluster, host, id);
  if (found === undefined) return {};
  const rows = Object.fromEntries(
    [...mounts, CONTAINER_FILES].map(({ target }) => [target, readRows(found.root, target)]),
  );
  return { ...found, running: { host: host.name, rows } };
}

async function kill(
  cluster: TestCluster,
  hosts: readonly Host[],
  { running, pid }: Observed,
): Promise<void> {
  const host = hosts.find(({ name }) => name === running?.host);
  if (host === undefined || !pid) throw new Error('the replica to crash does not run');
  const { code, stderr } = await cluster.exec(host, 'sh', '-c', `kill -9 ${pid}`);
  if (code !== 0) throw new Error(`cannot kill process ${pid} on ${host.name}: ${stderr}`);
}

async function get<T>(cluster: TestCluster, host: Host, path: string): Promise<T> {
  const { status, body, text } = await cluster.api(host, 'GET', path);
  if (status !== 200) throw new Error(`GET ${path}: ${status} ${text}`);
  return body as T;
}
