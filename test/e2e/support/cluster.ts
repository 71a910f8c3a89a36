import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { glob, readFile } from 'node:fs/promises';
import { request } from 'node:http';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { trackCluster } from '../../support/run-clusters.ts';
import { until } from '../../support/until.ts';

const run = promisify(execFile);

export { until };

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
const LOCAL_CLUSTER = `${ROOT}deploy/local-cluster`;
export const STATE = process.env.SHOAL_LOCAL_STATE ?? '/var/lib/shoal-local';
export const IMAGE_TAR = `${ROOT}node_modules/.cache/shoal/web.tar`;
export const IMAGE = 'shoal-web:1';
/** A page in the test image that identifies the responding task. */
export const PAGE = '/cgi-bin/index.cgi';
/** Limits for each command. The timeout only stops a broken test and is not a performance assertion. */
export const BOUNDS = { maxBuffer: 1 << 24, timeout: 600_000 };
/** The error for a CLI update that lost a race with another write. The update had no effect. */
const OVERTAKEN = /update out of sequence/;
/**
 * The error when another manager has been silent for a second and so does not count toward the quorum. A slow disk can
 * cause this.
 */
const OTHERS_UNHEARD = /can't remove member from the raft/;
/** The report of a failed check in V8 or Node, or of an exhausted heap. */
const ABORT = /^(# Fatal error in |FATAL ERROR: | {2}# {2}Assertion failed: )(.*\n){0,12}/m;

export type Host = Readonly<{ name: string; address: string; socket: string }>;
export type Answer = Readonly<{ status: number; body: unknown; text: string }>;
export type Output = Readonly<{ code: number; stdout: string; stderr: string }>;

/** The fields of `GET /tasks` that the tests use. */
export type TaskView = Readonly<{
  ID: string;
  NodeID: string;
  Slot: number;
  DesiredState: string;
  Status: Readonly<{
    State: string;
    Message?: string;
    Err?: string;
    ReadyAt?: string;
    Restarts?: number;
    Importing?: boolean;
    ContainerStatus?: Readonly<{ ContainerID: string; PID: number }>;
  }>;
  Spec: Readonly<{ ContainerSpec: Readonly<{ Env?: readonly string[] | null; Image: string }> }>;
  NetworksAttachments?:
    | readonly Readonly<{ Network: Readonly<{ ID: string }>; Addresses: readonly string[] }>[]
    | null;
}>;
export type NodeView = Readonly<{
  ID: string;
  Version: Readonly<{ Index: number }>;
  Description: Readonly<{
    Hostname: string;
    Resources: Readonly<{ NanoCPUs?: number; MemoryBytes?: number }>;
  }>;
  Status: Readonly<{ State: string }>;
  ManagerStatus?: Readonly<{ Leader?: boolean; Reachability: string }>;
}>;

/** A local cluster for one test file. Call `down` in `test.after.always`. */
export class TestCluster {
  readonly name: string;
  hosts: readonly Host[] = [];

  readonly #env: NodeJS.ProcessEnv;

  /** `env` is added to the environment of the hosts. */
  constructor(name: string, env: Readonly<Record<string, string>> = {}) {
    this.name = name;
    this.#env = env;
  }

  /** Creates the cluster and loads the test image. `more` has additional arguments for `local-cluster up`. */
  async up(hosts = 3, managers = 3, ...more: string[]): Promise<void> {
    await buildImage();
    this.hosts = parseHosts(
      await this.local('up', '--hosts', String(hosts), '--managers', String(managers), ...more),
    );
    await Promise.all(this.hosts.map((host) => this.loadImage(host)));
  }

  /** Creates the first host without initializing a cluster. */
  async alone(name: string, ...flags: string[]): Promise<Host> {
    await buildImage();
    return this.add(name, ...flags);
  }

  /** Adds a host without joining it to the cluster. */
  async add(name: string, ...flags: string[]): Promise<Host> {
    const [host] = parseHosts(await this.local('add', '--host', name, ...flags));
    if (host === undefined) throw new Error('local-cluster add printed no host');
    await this.loadImage(host);
    return host;
  }

  /**
   * Limits the containers of a joined host together, and waits until its node reports that size. To create a host with a
   * size, pass `--host-size h2=700:0.5` to `up`.
   */
  async resize(host: Host, mebibytes: number, cpus?: number): Promise<void> {
    const size = cpus === undefined ? `${mebibytes}` : `${mebibytes}:${cpus}`;
    await this.local('resize', '--host', host.name, '--to', size);
    await until(`${host.name} to report its size`, async () => {
      const nodes = await this.nodes(await this.anyAlive());
      const own = nodes.find(({ Description }) => Description.Hostname === host.name);
      const { MemoryBytes, NanoCPUs } = own?.Description.Resources ?? {};
      return MemoryBytes === mebibytes * 2 ** 20 && (!cpus || NanoCPUs === Math.round(cpus * 1e9));
    });
  }

  async loadImage(host: Host): Promise<void> {
    const options = { timeoutMs: BOUNDS.timeout, headers: { 'content-type': 'application/x-tar' } };
    const archive = await readFile(IMAGE_TAR);
    const { text } = await this.api(host, 'POST', '/images/load?quiet=1', archive, options);
    if (!text.includes('Loaded image')) throw new Error(`image load on ${host.name}: ${text}`);
  }

  /** Removes the cluster. Throws if a daemon has aborted, which a test would otherwise miss because it is restarted. */
  async down(): Promise<void> {
    const aborts: string[] = [];
    try {
      for await (const log of glob(`${STATE}/${this.name}/h*/shoald.log`)) {
        const [report] = ABORT.exec(await readFile(log, 'utf8')) ?? [];
        if (report !== undefined) aborts.push(`${log}:\n${report}`);
      }
    } finally {
      await this.local('down');
    }
    if (aborts.length > 0) throw new Error(`a daemon aborted\n${aborts.join('\n')}`);
  }

  /** Provisions hosts for node autoscaling until the returned process is killed. */
  serveHosts(): ChildProcess {
    return spawn(LOCAL_CLUSTER, ['serve', '--name', this.name], { stdio: 'ignore' });
  }

  host(index: number): Host {
    const host = this.hosts[index - 1];
    if (host === undefined) throw new Error(`no host ${index}`);
    return host;
  }

  async local(command: string, ...args: string[]): Promise<string> {
    const options = { ...BOUNDS, env: { ...process.env, ...this.#env } };
    const call = () => run(LOCAL_CLUSTER, [command, '--name', this.name, ...args], options);
    return (await trackCluster(this.name, command, call)).stdout;
  }

  /** Runs a command in a host's namespaces. */
  async exec(host: Host, ...command: string[]): Promise<Output> {
    // Starting `local-cluster` costs more than most commands. Only a stopped host and the machines of a site need it.
    const pidFile = `${STATE}/${this.name}/${host.name}/init.pid`;
    const pid = (await readFile(pidFile, 'utf8').catch(() => '')).trim();
    const where = ['--name', this.name, '--host', host.name];
    if (pid === '') return output(LOCAL_CLUSTER, ['exec', ...where, '--', ...command]);
    const namespaces = ['--target', pid, '--net', '--mount', '--pid', '--uts'];
    const PATH = `/usr/sbin:/sbin:${ROOT}node_modules/.bin:${process.env.PATH}`;
    return output('nsenter', [...namespaces, '--', ...command], { ...process.env, PATH });
  }

  /** Runs the unmodified docker CLI. `command` is split on whitespace, and `args` are passed unchanged. */
  async docker(host: Host, command: string, ...args: string[]): Promise<Output> {
    return output('docker', [
      '-H',
      `unix://${host.socket}`,
      ...command.trim().split(/\s+/),
      ...args,
    ]);
  }

  /**
   * Like `docker`, but throws if the command fails. An update is sent again if a manager changed the object, such as the
   * status of a rolling update, between the CLI's read and its write.
   */
  ok(host: Host, command: string, ...args: string[]): Promise<string> {
    return this.okOnceLet(host, [], command, ...args);
  }

  /**
   * Like `ok`, but also retries while the error matches `passing`. List only transient errors after which the command had
   * no effect.
   */
  async okOnceLet(
    host: Host,
    passing: readonly RegExp[],
    command: string,
    ...args: string[]
  ): Promise<string> {
    const transient = [OVERTAKEN, ...passing];
    const last = await until(`docker ${command} to be let`, async () => {
      const said = await this.docker(host, command, ...args);
      const willPass = said.code !== 0 && transient.some((words) => words.test(said.stderr));
      if (willPass) throw new Error(said.stderr);
      return said;
    });
    return saidBy(host, [command, ...args], last);
  }

  /** Runs `docker node promote` or `demote` with retries. Both commands are idempotent. */
  async giveRole(by: Host, change: 'promote' | 'demote', ...nodes: string[]): Promise<void> {
    await this.okOnceLet(by, [OTHERS_UNHEARD], `node ${change}`, ...nodes);
  }

  /** Runs the shoal CLI. Throws if it fails. */
  async shoal(host: Host, ...args: string[]): Promise<string> {
    const given = ['-H', `unix://${host.socket}`, ...args];
    // The script would first check whether the bundle is current, which `run.sh` has done.
    const bundle = process.env.SHOAL_TEST_CLI;
    if (bundle) return (await run(process.execPath, [bundle, ...given], BOUNDS)).stdout;
    return (await run(`${ROOT}deploy/shoal`, given, BOUNDS)).stdout;
  }

  /** Waits until a demoted host has stopped its manager. */
  async worker(host: Host): Promise<void> {
    await until(`${host.name} to be a worker`, async () => {
      const { stderr } = await this.docker(host, 'node ls');
      return stderr.includes("Worker nodes can't be used to view");
    });
  }

  /**
   * Creates a config, retrying until there is a leader. After a failed attempt, it checks whether the config was
   * created anyway.
   */
  async writeConfig(host: Host, name: string): Promise<void> {
    await until(`config ${name} to be written`, async () => {
      const { code, stderr } = await this.docker(host, `config create ${name} /etc/hostname`);
      if (code === 0) return true;
      const written = (await this.ok(host, 'config ls --format {{.Name}}')).split('\n');
      if (written.includes(name)) return true;
      throw new Error(stderr);
    });
  }

  async api(
    host: Host,
    method: string,
    path: string,
    body?: unknown,
    {
      timeoutMs = 30_000,
      headers = {},
    }: { timeoutMs?: number; headers?: Record<string, string> } = {},
  ): Promise<Answer> {
    const data =
      body === undefined || typeof body === 'string' || Buffer.isBuffer(body)
        ? body
        : JSON.stringify(body);
    return new Promise((resolve, reject) => {
      const sent = request(
        {
          socketPath: host.socket,
          host: 'docker',
          method,
          path: `/v1.41${path}`,
          headers: {
            ...(data !== undefined && { 'content-type': 'application/json' }),
            ...headers,
          },
        },
        (response) => {
          const parts: Buffer[] = [];
          response.on('data', (part: Buffer) => parts.push(part));
          response.on('error', reject);
          response.on('end', () => {
            const text = Buffer.concat(parts).toString();
            resolve({ status: response.statusCode ?? 0, text, body: parse(text) });
          });
        },
      );
      sent.setTimeout(timeoutMs, () =>
        sent.destroy(new Error(`no answer to ${method} ${path} in ${timeoutMs} ms`)),
      );
      sent.on('error', reject);
      sent.end(data);
    });
  }

  async tasks(
    host: Host,
    service: string,
    desired: readonly string[] = ['running'],
  ): Promise<readonly TaskView[]> {
    const filters = encodeURIComponent(
      JSON.stringify({
        service: [service],
        ...(desired.length > 0 ? { 'desired-state': desired } : {}),
      }),
    );
    const { status, body, text } = await this.api(host, 'GET', `/tasks?filters=${filters}`);
    if (status !== 200) throw new Error(`tasks of ${service}: ${status} ${text}`);
    return body as readonly TaskView[];
  }

  async nodes(host: Host): Promise<readonly NodeView[]> {
    const { status, body, text } = await this.api(host, 'GET', '/nodes');
    if (status !== 200) throw new Error(`nodes: ${status} ${text}`);
    return body as readonly NodeView[];
  }

  /** Returns the leader as `host` reports it. */
  async leader(host: Host): Promise<Host> {
    const found = await until('a leader', async () => {
      const name = (await this.nodes(host)).find((node) => node.ManagerStatus?.Leader)?.Description
        .Hostname;
      return this.hosts.find((candidate) => candidate.name === name);
    });
    return found;
  }

  running(host: Host, service: string, count: number): Promise<readonly TaskView[]> {
    return until(`${count} running tasks of ${service}`, async () => {
      const tasks = (await this.tasks(host, service)).filter(
        ({ Status }) => Status.State === 'running',
      );
      return tasks.length === count ? tasks : undefined;
    });
  }

  ready(host: Host, count: number): Promise<unknown> {
    return until(`${count} ready nodes`, async () => {
      const nodes = await this.nodes(host);
      const good = nodes.filter(
        ({ Status, ManagerStatus }) =>
          Status.State === 'ready' &&
          (ManagerStatus === undefined || ManagerStatus.Reachability === 'reachable'),
      );
      if (good.length < count) return undefined;
      // A starting manager votes before it accepts API calls.
      const managers = good.filter(({ ManagerStatus }) => ManagerStatus !== undefined);
      const names = managers.map(({ Description }) => Description.Hostname);
      const hosts = this.hosts.filter(({ name }) => names.includes(name));
      await Promise.all(hosts.map((each) => this.nodes(each)));
      return good;
    });
  }

  /** Creates a service from the test image. `args` are its command. */
  create(host: Host, name: string, flags: string, ...args: string[]): Promise<string> {
    return this.ok(host, `service create --name ${name} ${flags}`, IMAGE, ...args);
  }

  /** Fetches a URL from a host's network namespace. Returns the trimmed body, or undefined if the request fails. */
  async fetchFrom(host: Host, url: string): Promise<string | undefined> {
    const limits = ['--connect-timeout', '5', '--max-time', '10'];
    const { code, stdout } = await this.exec(host, 'curl', '-sS', ...limits, url);
    return code === 0 ? stdout.trim() : undefined;
  }

  /** Runs a command in a task's container. `command` is split on whitespace, and `args` are passed unchanged. */
  async execIn(task: TaskView, command: string, ...args: string[]): Promise<Output> {
    const id = task.Status.ContainerStatus?.ContainerID;
    const node = (await this.nodes(await this.anyAlive())).find(({ ID }) => ID === task.NodeID);
    const host = this.hosts.find(({ name }) => name === node?.Description.Hostname);
    if (id === undefined || host === undefined)
      throw new Error(`task ${task.ID} has no container on a known host`);
    return this.docker(host, `exec ${id} ${command}`, ...args);
  }

  async anyAlive(): Promise<Host> {
    for (const host of this.hosts) {
      const answer = await this.api(host, 'GET', '/nodes').catch(() => undefined);
      if (answer?.status === 200) return host;
    }
    throw new Error('no manager answers');
  }
}

async function buildImage(): Promise<void> {
  await run('sh', [`${ROOT}deploy/images/build.sh`, IMAGE_TAR, IMAGE], BOUNDS);
}

/** Returns the number of tasks on each node, in ascending order. */
export function spread(tasks: readonly TaskView[]): number[] {
  const counts = new Map<string, number>();
  for (const { NodeID } of tasks) counts.set(NodeID, (counts.get(NodeID) ?? 0) + 1);
  return [...counts.values()].sort((a, b) => a - b);
}

function parseHosts(text: string): Host[] {
  return text
    .trim()
    .split('\n')
    .flatMap((line) => {
      const [name, address, socket] = line.split(' ');
      return name && address && socket
        ? [{ name, address, socket: socket.replace('unix://', '') }]
        : [];
    });
}

function saidBy(host: Host, words: readonly string[], { code, stdout, stderr }: Output): string {
  if (code !== 0) throw new Error(`docker ${words.join(' ')} on ${host.name}: ${stderr}${stdout}`);
  return stdout.trim();
}

async function output(file: string, args: readonly string[], env = process.env): Promise<Output> {
  try {
    const { stdout, stderr } = await run(file, args, { ...BOUNDS, env });
    return { code: 0, stdout, stderr };
  } catch (error) {
    const { code, stdout, stderr } = error as { code?: number; stdout?: string; stderr?: string };
    return {
      code: typeof code === 'number' ? code : 1,
      stdout: stdout ?? '',
      stderr: stderr ?? String(error),
    };
  }
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    // The body is not JSON, so the caller uses `text`.
    return undefined;
  }
}
