// A cluster of three managers, and a Git server on a fourth host that has Debian's sshd and `git http-backend`. An operator's
// build takes its base images only from a registry, so each manager has a mirror of Docker Hub on its loopback address.
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify, stripVTControlCharacters } from 'node:util';
import type { GitSourceJson } from '../../../shared/docker/api/git.ts';
import type { ProblemsJson } from '../../../shared/docker/api/problems.ts';
import type { ReleaseJson } from '../../../shared/docker/api/release.ts';
import { certificatesOf } from '../../support/certificates.ts';
import { testProgram } from '../../support/programs.ts';
import { type Sshd, SshFixture } from '../../support/sshd.ts';
import { BOUNDS, type Host, TestCluster, until } from './cluster.ts';

const run = promisify(execFile);
const SHOAL = join(import.meta.dirname, '../../../deploy/shoal');
const AUTHOR = ['-c', 'user.name=Test', '-c', 'user.email=test@example.com'];

const STATE = process.env.SHOAL_LOCAL_STATE ?? '/var/lib/shoal-local';
const MIRROR = '127.0.0.1:5000';

export type Result = Readonly<{ code: number; text: string }>;

/** A bare repository on the server, with a clone. */
export class Repository {
  readonly bare: string;
  readonly clone: string;

  constructor(directory: string, name: string) {
    this.bare = join(directory, `${name}.git`);
    this.clone = join(directory, name);
  }

  static async create(directory: string, name: string): Promise<Repository> {
    const repository = new Repository(directory, name);
    mkdirSync(repository.clone, { recursive: true });
    await repository.git('init', '--initial-branch=main');
    await repository.git('init', '--bare', '--initial-branch=main', repository.bare);
    return repository;
  }

  async git(...args: string[]): Promise<string> {
    const env = { PATH: process.env.PATH, GIT_CONFIG_NOSYSTEM: '1' };
    return (await run('git', [...AUTHOR, ...args], { cwd: this.clone, env })).stdout.trim();
  }

  /** Commits files, of which those without a text are deleted, and pushes them. Returns the abbreviated hash. */
  async push(
    subject: string,
    files: Readonly<Record<string, string | undefined>>,
  ): Promise<string> {
    for (const [name, text] of Object.entries(files)) {
      const path = join(this.clone, name);
      mkdirSync(dirname(path), { recursive: true });
      if (text === undefined) rmSync(path);
      else writeFileSync(path, text);
    }
    await this.git('add', '--all');
    return this.pushIndex(subject);
  }

  async pushIndex(subject: string): Promise<string> {
    await this.git('commit', '--allow-empty', '-m', subject);
    await this.git('push', '--force', this.bare, 'HEAD:refs/heads/main');
    return this.git('rev-parse', '--short=7', 'HEAD');
  }
}

export class GitSite {
  readonly directory = mkdtempSync(join(tmpdir(), 'shoal-git-'));
  readonly cluster: TestCluster;
  /** The host that receives the commands. */
  manager!: Host;
  server!: Host;
  /** The directory of a release whose client runs the commands, instead of the current one. */
  clientRoot: string | undefined;
  #ssh: SshFixture | undefined;
  #sshd: Sshd | undefined;
  #https: ChildProcess | undefined;
  #mirrors: readonly ChildProcess[] = [];

  constructor(name: string) {
    this.cluster = new TestCluster(name, {
      HTTPS_PROXY: 'http://127.0.0.1:9',
      NO_PROXY: '10.0.0.0/8',
      SHOAL_LOCAL_RESOLVER: '127.0.0.1',
      SSL_CERT_FILE: join(this.directory, 'ca.crt'),
    });
  }

  /** `more` has additional arguments for `local-cluster up`. */
  async up(...more: string[]): Promise<void> {
    const { cluster, directory } = this;
    writeFileSync(join(directory, 'ca.crt'), '');
    const [settings, registry] = [join(directory, 'daemon.json'), join(directory, 'registry.yml')];
    writeFileSync(settings, JSON.stringify({ 'registry-mirrors': [`http://${MIRROR}`] }));
    const storage = { filesystem: { rootdirectory: join(directory, 'images') } };
    writeFileSync(registry, JSON.stringify({ version: '0.1', storage, http: { addr: MIRROR } }));
    mkdirSync(join(STATE, cluster.name), { recursive: true });
    writeFileSync(join(STATE, cluster.name, 'shoald.args'), `--config-file\n${settings}\n`);
    await cluster.up(3, 3, ...more);
    const mirror = [testProgram('docker-registry'), 'serve', registry];
    this.#mirrors = cluster.hosts.map((host) =>
      spawn('nsenter', [this.#networkOf(host), ...mirror], { stdio: 'ignore' }),
    );
    this.manager = cluster.host(1);
    this.server = await cluster.add('h4');
    const { authority, leaf } = certificatesOf(this.server.address);
    const files = { 'ca.crt': authority.cert, 'tls.crt': leaf.cert, 'tls.key': leaf.key };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
    this.#ssh = await SshFixture.create();
    this.#sshd = await this.#ssh.serveHost(cluster, this.server, { checkout: false });
  }

  async down(): Promise<void> {
    for (const mirror of this.#mirrors) mirror.kill('SIGKILL');
    await this.stopHttps();
    await this.#ssh?.close();
    await this.cluster
      .down()
      .finally(() => rmSync(this.directory, { recursive: true, force: true }));
  }

  /** Pushes an image of the first host to the mirrors. */
  async publish(image: string): Promise<void> {
    const [host, name] = [this.cluster.host(1), `${MIRROR}/library/${image}`];
    await this.cluster.ok(host, 'tag', image, name);
    await this.cluster.okOnceLet(host, [/ECONNREFUSED/], 'push', name);
    await this.cluster.ok(host, 'rmi', name);
  }

  #networkOf({ name }: Host): string {
    return `--net=/run/netns/shoal-${this.cluster.name}-${name}`;
  }

  repository(name: string): Promise<Repository> {
    return Repository.create(this.directory, name);
  }

  sshUrl({ bare }: Repository): string {
    return `root@${this.server.address}:${bare}`;
  }

  /** Runs a script on the server, in the directory with sshd's `host_key` and `authorized_keys`. */
  async onServer(script: string): Promise<string> {
    return (await this.#sshd?.shell(`cd /run/test-server; ${script}`))?.trim() ?? '';
  }

  async fingerprint(): Promise<string> {
    return (await this.onServer('ssh-keygen -yf host_key | ssh-keygen -lf -')).split(' ')[1] ?? '';
  }

  async authorize(...keys: string[]): Promise<void> {
    await this.onServer(
      `echo '${keys.map((key) => `restrict ${key}`).join('\n')}' >authorized_keys`,
    );
  }

  /** Starts the HTTPS server, or changes its token. */
  async serveHttps(token: string): Promise<void> {
    writeFileSync(join(this.directory, 'token'), token);
    if (this.#https !== undefined) return;
    const program = [process.execPath, join(import.meta.dirname, 'git-https.ts'), this.directory];
    const child = spawn('nsenter', [this.#networkOf(this.server), ...program], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    this.#https = child;
    await once(child.stdout, 'data');
  }

  async stopHttps(): Promise<void> {
    const child = this.#https;
    this.#https = undefined;
    if (child?.kill()) await once(child, 'exit');
  }

  #commandLine(args: readonly string[]): string[] {
    const bundle = process.env.SHOAL_TEST_CLI;
    const client = bundle ? [process.execPath, bundle] : [SHOAL];
    const released = this.clientRoot && [join(this.clientRoot, 'deploy/shoal')];
    return [...(released || client), '-H', `unix://${this.manager.socket}`, ...args];
  }

  /** Runs the client in `directory`. Its output has both streams. */
  shoalIn(directory: string, ...args: string[]): Promise<Result> {
    const [file = '', ...all] = this.#commandLine(args);
    return new Promise((resolve) => {
      execFile(file, all, { ...BOUNDS, cwd: directory }, (error, stdout, stderr) =>
        resolve({ code: Number(error?.code ?? 0), text: stderr + stdout }),
      );
    });
  }

  /** Runs the client on a terminal. Answers each question with "y", after `prepare` has handled the output until then. */
  async shoalAgreeing(
    directory: string,
    args: readonly string[],
    prepare: (text: string) => Promise<void>,
  ): Promise<Result> {
    const line = `stty cols 200; ${this.#commandLine(args).join(' ')}`;
    const child = spawn('script', ['-qec', line, '/dev/null'], {
      cwd: directory,
      env: { ...process.env, CI: '', NO_COLOR: '1' },
      timeout: BOUNDS.timeout,
    });
    const exit = once(child, 'exit');
    let [output, text, answers] = ['', '', 0];
    for await (const chunk of child.stdout) {
      output += chunk;
      text = stripVTControlCharacters(output).replaceAll('\r', '');
      if (text.split('[y/N]').length - 1 === answers) continue;
      answers += 1;
      await prepare(text);
      child.stdin.write('y\n');
    }
    return { code: Number((await exit)[0] ?? 1), text };
  }

  async get<T>(path: string): Promise<T> {
    const { status, body, text } = await this.cluster.api(this.manager, 'GET', path);
    if (status !== 200) throw new Error(`${path}: ${text}`);
    return body as T;
  }

  source(stack: string): Promise<GitSourceJson> {
    return this.get(`/stacks/${stack}/git`);
  }

  /** Returns the releases of a commit, oldest first. */
  async releasesOf(stack: string, hash: string): Promise<ReleaseJson[]> {
    const releases = await this.get<ReleaseJson[]>(`/stacks/${stack}/releases`);
    return releases.filter(({ Commit }) => Commit?.startsWith(hash)).reverse();
  }

  /** Waits for a problem, and returns its cause. */
  problem(kind: string, cause: RegExp = /./): Promise<string> {
    return until(`the problem ${kind}`, async () => {
      const { Problems } = await this.get<ProblemsJson>('/problems');
      return Problems.find((one) => one.Kind === kind && cause.test(one.Cause))?.Cause;
    });
  }

  /** Kills the leader's manager and agent, and waits for a leader. Containers keep running, and shoald restarts. */
  async killLeader(): Promise<Host> {
    const { cluster } = this;
    const leader = await cluster.leader(this.manager);
    this.manager = cluster.hosts.find((host) => host !== leader) as Host;
    for (const only of ['manager', 'agent'])
      await cluster.local('kill', '--host', leader.name, '--only', only);
    await until('a new leader', async () => (await this.get('/git')) !== undefined);
    return leader;
  }
}
