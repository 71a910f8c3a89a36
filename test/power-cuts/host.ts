import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { type Host, TestCluster, until } from '../e2e/support/cluster.ts';
import { createDisk, stateDirectory } from '../e2e/support/disks.ts';
import { clientEnvironment } from '../support/docker-clients.ts';
import { FakeRegistry } from '../support/fake-registry.ts';

const run = promisify(execFile);
const NAME = 'h1';
const DISK_MIB = 512;
/** Only ends a broken run. */
const TIMEOUT_MS = 120_000;
/** A closed port, so that the host never contacts Docker Hub. */
const NO_PROXY_SERVER = 'http://127.0.0.1:9';
const PRELOAD = fileURLToPath(new URL('without-syncs.mjs', import.meta.url));

/** One host with its own disk, a registry that it can pull from, and a scratch directory for the client. */
export class PowerCutHost {
  readonly registry = new FakeRegistry();
  readonly scratch = mkdtempSync(join(tmpdir(), 'shoal-power-'));
  readonly #cluster: TestCluster;
  readonly #clientEnv = clientEnvironment('current', join(this.scratch, 'docker'));
  #host: Host | undefined;

  /** `withoutSyncs` disables the syncs of shoald and the manager, for the control run. */
  constructor(cluster: string, withoutSyncs = false) {
    const bin = join(this.scratch, 'bin');
    mkdirSync(bin);
    writeFileSync(join(bin, 'sync'), '#!/bin/sh\n', { mode: 0o755 });
    const control = { NODE_OPTIONS: `--import=${PRELOAD}`, PATH: `${bin}:${process.env.PATH}` };
    this.#cluster = new TestCluster(cluster, withoutSyncs ? control : {});
  }

  get stateDirectory(): string {
    return stateDirectory(this.#cluster, NAME);
  }

  /** Starts the host with the test image, in no swarm. */
  async up(): Promise<void> {
    await this.#cluster.down();
    await createDisk(this.#cluster, NAME, DISK_MIB);
    const directory = dirname(dirname(this.stateDirectory));
    const settings = {
      dns: ['127.0.0.1'],
      'insecure-registries': ['10.0.0.0/8'],
      proxies: {
        'http-proxy': NO_PROXY_SERVER,
        'https-proxy': NO_PROXY_SERVER,
        'no-proxy': '10.0.0.0/8',
      },
    };
    writeFileSync(join(directory, 'daemon.json'), JSON.stringify(settings));
    writeFileSync(join(directory, 'shoald.args'), `--config-file\n${directory}/daemon.json\n`);
    this.#host = await this.#cluster.alone(NAME);
    await this.registry.start(`${readFileSync(join(directory, 'subnet'), 'utf8').trim()}.254`);
    await this.syncDisk();
  }

  async down(): Promise<void> {
    await this.registry.stop();
    await this.#cluster.down();
    rmSync(this.scratch, { recursive: true, force: true });
  }

  async syncDisk(): Promise<void> {
    await run('sync', ['-f', this.stateDirectory]);
  }

  async cutPower(): Promise<void> {
    await this.#cluster.local('power-cut', '--host', NAME);
  }

  /** Resolves when the host serves requests, including those for its swarm. */
  async boot(): Promise<void> {
    const starting = this.#cluster.local('start', '--host', NAME);
    const timeout = AbortSignal.timeout(TIMEOUT_MS);
    await new Promise((resolve, reject) => {
      starting.then(resolve, reject);
      timeout.onabort = () => reject(new Error(`shoald does not start:\n${this.#logTail()}`));
    });
    if ((await this.swarmState()) === 'active') await this.waitForManager();
  }

  async waitForManager(): Promise<void> {
    await until('the manager', () => this.docker('node ls -q'), TIMEOUT_MS);
  }

  async unlock(key: string): Promise<void> {
    if (this.#host === undefined) throw new Error('the host is not up');
    const { status, text } = await this.#cluster.api(this.#host, 'POST', '/swarm/unlock', {
      UnlockKey: key,
    });
    if (status !== 200) throw new Error(`cannot unlock the swarm: ${text}`);
    await this.waitForManager();
  }

  swarmState(): Promise<string> {
    return this.docker('info --format {{.Swarm.LocalNodeState}}');
  }

  /** Runs the docker CLI and returns its output. `command` is split at spaces. Throws if the command fails. */
  docker(command: string, ...args: string[]): Promise<string> {
    return this.dockerWith({}, command, ...args);
  }

  async dockerWith(
    env: Readonly<Record<string, string>>,
    command: string,
    ...args: string[]
  ): Promise<string> {
    const DOCKER_HOST = `unix://${this.#host?.socket}`;
    const options = {
      env: { ...process.env, ...this.#clientEnv, DOCKER_HOST, ...env },
      timeout: TIMEOUT_MS,
    };
    return (await run('docker', [...command.split(' '), ...args], options)).stdout.trim();
  }

  shoal(...args: string[]): Promise<string> {
    if (this.#host === undefined) throw new Error('the host is not up');
    return this.#cluster.shoal(this.#host, ...args);
  }

  #logTail(): string {
    return readFileSync(join(this.stateDirectory, '..', 'shoald.log'), 'utf8').slice(-2_000);
  }
}
