/** The two ways to run a project: `docker compose` on dockerd, and `shoal stack` on a cluster. */

import { execFile } from 'node:child_process';
import { dirname } from 'node:path';
import type { Host, Output, TestCluster } from '../../e2e/support/cluster.ts';
import { Engine } from '../support/engine.ts';
import { CHECKOUT } from '../support/reference.ts';
import { filters } from '../support/swarm.ts';
import {
  composeArguments,
  composeFiles,
  type Port,
  type Project,
  selectionFlags,
} from './project.ts';

export type Container = Readonly<{ id: string; service: string; engine: Engine }>;

export type Platform = Readonly<{
  engines: readonly Engine[];
  /** Creates the external networks and volumes of a project. */
  prepare(project: Project): Promise<void>;
  up(project: Project): Promise<Output>;
  down(project: Project): Promise<Output>;
  running(project: Project): Promise<Container[]>;
  /** Reports whether a container has started again after `sinceMs`, or whether the platform still runs it or is about to replace it. */
  restartState(
    project: Project,
    exited: Container,
    sinceMs: number,
  ): Promise<'restarted' | 'pending' | 'stopped'>;
  /** Returns the host port that the platform chose for a port without `published`. */
  assignedPort(project: Project, container: Container, port: Port): Promise<string>;
}>;

type Variables = Readonly<Record<string, string>>;
/** The environment of the command-line clients, and the time after which they give up. */
type Client = Readonly<{ env: Variables; timeoutS: number }>;

export function composePlatform(
  cluster: TestCluster,
  host: Host,
  { env, timeoutS }: Client,
): Platform {
  const engine = engineOf('dockerd', cluster, host);
  // The client runs on the host, which has its own copy of the projects.
  const compose = (project: Project, ...args: string[]) => {
    const variables = Object.entries(clientVariables(env, host, project));
    const command = ['docker', ...composeArguments(project), ...args];
    const inProject = ['env', '-i', '-C', project.directory, ...variables.map((v) => v.join('='))];
    return cluster.exec(host, 'timeout', `${timeoutS}`, ...inProject, ...command);
  };
  const inspect = async ({ id }: Container) =>
    (await engine.request(`GET /containers/${id}/json`)).body;
  return {
    engines: [engine],
    prepare: (project) => createExternal(project, [engine], 'bridge'),
    up: (project) => compose(project, '--progress', 'quiet', 'up', '--detach', '--pull', 'never'),
    // With a project name and no files, Compose would not run the pre_stop hooks.
    down: (project) => compose({ ...project, files: composeFiles(project) }, 'down', '--volumes'),
    running: ({ name }) =>
      list([engine], `com.docker.compose.project=${name}`, (labels) =>
        String(labels['com.docker.compose.service']),
      ),
    async restartState(_, exited, sinceMs) {
      const { State } = await inspect(exited);
      if (State.Status === 'exited') return 'stopped';
      return State.Status === 'running' && Date.parse(State.StartedAt) > sinceMs
        ? 'restarted'
        : 'pending';
    },
    async assignedPort(_, container, { target, protocol }) {
      const { NetworkSettings } = await inspect(container);
      return String(NetworkSettings.Ports[`${target}/${protocol}`]?.[0]?.HostPort);
    },
  };
}

export function shoalPlatform(cluster: TestCluster, { env, timeoutS }: Client) {
  const engines = cluster.hosts.map((host) => engineOf('shoal', cluster, host));
  const manager = engineOf('shoal', cluster, cluster.host(1));
  const stack = (project: Project, ...args: string[]) =>
    new Promise<Output>((resolve) => {
      const variables = clientVariables(env, cluster.host(1), project);
      const options = { cwd: project.directory, env: variables, maxBuffer: 1 << 24 };
      execFile(
        `${CHECKOUT}/deploy/shoal`,
        ['stack', ...args, project.name],
        options,
        (error, stdout, stderr) => resolve({ code: error === null ? 0 : 1, stdout, stderr }),
      );
    });
  const platform: Platform = {
    engines,
    prepare: (project) => createExternal(project, engines, 'overlay'),
    up(project) {
      const timeout = ['--timeout', `${timeoutS}s`];
      // Compose publishes a database's port and deletes written files without a question.
      return stack(project, 'deploy', '--yes', ...timeout, ...selectionFlags(project, '-c'));
    },
    down: (project) => stack(project, 'rm'),
    running: ({ name }) =>
      list(engines, `com.docker.stack.namespace=${name}`, (labels) =>
        String(labels['com.docker.swarm.service.name']).slice(name.length + 1),
      ),
    async restartState({ name }, { service }) {
      const { body } = await manager.request(
        `GET /tasks?${filters({ service: [`${name}_${service}`] })}`,
      );
      const isOver = ({ Status }: { Status: { State: string } }) =>
        /^(complete|failed|shutdown|rejected)$/.test(Status.State);
      // A task is never restarted in place. The caller sees its replacement as a new container.
      return body.every(isOver) ? 'stopped' : 'pending';
    },
    async assignedPort({ name }, { service }, { target, protocol }) {
      const { body } = await manager.request(`GET /services/${name}_${service}`);
      const ports: readonly Record<string, unknown>[] = body.Endpoint.Ports ?? [];
      const port = ports.find((each) => each.TargetPort === target && each.Protocol === protocol);
      return String(port?.PublishedPort);
    },
  };
  return {
    ...platform,
    diff: (project: Project) => stack(project, 'diff', ...selectionFlags(project, '-c')),
  };
}

function engineOf(name: string, cluster: TestCluster, host: Host): Engine {
  return new Engine({ name, cluster, host, directory: dirname(host.socket), apiVersion: '1.51' });
}

function clientVariables(env: Variables, host: Host, project: Project): Variables {
  return { ...env, DOCKER_HOST: `unix://${host.socket}`, PWD: project.directory };
}

/** Creates the objects that a project's instructions would ask the user to create. A failure surfaces in the deployment. */
async function createExternal(project: Project, engines: readonly Engine[], Driver: string) {
  for (const { name: Name, subnet: Subnet } of project.externalNetworks) {
    const IPAM = { Config: Subnet === undefined ? [] : [{ Subnet }] };
    await engines[0]?.request('POST /networks/create', { body: { Name, Driver, IPAM } });
  }
  for (const Name of project.externalVolumes)
    await engines.at(-1)?.request('POST /volumes/create', { body: { Name } });
}

async function list(
  engines: readonly Engine[],
  label: string,
  serviceOf: (labels: Variables) => string,
): Promise<Container[]> {
  const query = filters({ label: [label], status: ['running'] });
  const lists = engines.map(async (engine) => {
    const found: readonly { Id: string; Labels: Variables }[] = (
      await engine.request(`GET /containers/json?${query}`)
    ).body;
    return found.map(({ Id, Labels }) => ({ id: Id, service: serviceOf(Labels), engine }));
  });
  return (await Promise.all(lists)).flat();
}
