// The hosts of both platforms, with the images and the files of the projects.

import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { ComparedHosts } from '../differential/compose/hosts.ts';
import { BOUNDS, type Host, type TestCluster, until } from '../e2e/support/cluster.ts';
import { copyProject, loadDjangoImages, setTitle } from '../examples/django/project.ts';
import { rootOfHost } from './container-files.ts';
import type { HostControl } from './host-chores.ts';
import { DISK } from './places.ts';
import { ComposePlatform, ShoalPlatform } from './platforms.ts';
import { composeFileOf, type Project, sourcesOf } from './project.ts';
import { standInArchive } from './stand-ins.ts';

/** With the default of 1 s, a busy machine can make a node miss its heartbeats. */
export const HEARTBEAT_S = 3;

const POLL_MS = 100;

const run = promisify(execFile);

export type TestbedOptions = Readonly<{
  /** The prefix of the two clusters' names, with up to seven characters. */
  name: string;
  /** The checkout whose client and hosts are tested. */
  checkout: string;
  /** The time after which a command or a wait fails. It only ends a broken run. */
  timeoutS: number;
}>;

export class Testbed {
  readonly options: TestbedOptions;
  readonly shoal: ShoalPlatform;
  readonly #hosts: ComparedHosts;
  #compose: ComposePlatform | undefined;
  #stopped: Promise<void> | undefined;

  constructor(options: TestbedOptions) {
    this.options = options;
    this.#hosts = new ComparedHosts(options.name, options.checkout, DISK, true);
    this.shoal = new ShoalPlatform(this.#hosts, options.checkout, options.timeoutS);
  }

  get compose(): ComposePlatform {
    if (this.#compose === undefined) throw new Error('the hosts have not been started');
    return this.#compose;
  }

  /** Starts the hosts, and loads the images of `projects`. */
  async start(projects: readonly Project[]): Promise<void> {
    const { checkout, timeoutS } = this.options;
    const hosts = this.#hosts;
    // A host cannot write to the checkout, so it would repeat both builds at each of its starts.
    await run('sh', [`${checkout}/native/build.sh`], BOUNDS);
    await run('bash', [`${checkout}/deploy/shoald`, '--version'], BOUNDS);
    cpSync(hosts.projects, hosts.reference, { recursive: true });
    this.#compose = new ComposePlatform(hosts, await hosts.start(3, HEARTBEAT_S), timeoutS);
    const archive = join(hosts.work, 'stand-ins.tar');
    writeFileSync(archive, await standInArchive());
    await Promise.all(this.#all().map(([cluster, host]) => cluster.ok(host, 'load -qi', archive)));
    if (projects.some(({ isExample }) => isExample)) {
      await loadDjangoImages(hosts.docker, [this.compose.host]);
      await loadDjangoImages(hosts.shoal, hosts.shoal.hosts);
    }
    await hosts.shoal.ready(this.shoal.manager, hosts.shoal.hosts.length);
  }

  /** An interrupt calls this method a second time, and two removals of one cluster would fail each other. */
  stop(): Promise<void> {
    this.#stopped ??= this.#hosts.stop();
    return this.#stopped;
  }

  /** Creates both copies of a project's directory, and its host paths on every host. */
  async create(project: Project): Promise<void> {
    const disks = this.#all().map(([, host]) => join(dirname(host.socket), 'disk'));
    for (const directory of this.#directories(project)) {
      if (project.isExample) renameSync(await copyProject(dirname(directory)), directory);
      else mkdirSync(directory);
    }
    for (const [source, content] of Object.entries(sourcesOf(project))) {
      const paths = source.startsWith(DISK)
        ? disks.map((disk) => join(disk, relative(DISK, source)))
        : this.#directories(project).map((directory) => join(directory, source));
      for (const path of paths) {
        mkdirSync(source.endsWith('/') ? path : dirname(path), { recursive: true });
        if (!source.endsWith('/')) writeFileSync(path, content);
      }
    }
  }

  /** Updates the files of a project. In the example, only a value in `.env` changes. */
  async edit(project: Project): Promise<void> {
    const changes = project.services.reduce((sum, { revision }) => sum + revision - 1, 0);
    for (const directory of this.#directories(project)) {
      if (!project.isExample)
        writeFileSync(join(directory, 'compose.yaml'), composeFileOf(project));
      else if (changes > 0) await setTitle(directory, `Title${changes}`);
    }
  }

  /** Returns the operations on one of Shoal's hosts. `log` receives the output of the client. */
  control(name: string, log: (text: string) => void): HostControl {
    const cluster = this.#hosts.shoal;
    const { shoal } = this;
    const host = cluster.hosts.find((one) => one.name === name) as Host;
    // The fake systemctl creates this file for a reboot, and reports a shutdown while it exists.
    const marker = () => join(rootOfHost(host), 'run/fake-system/rebooting');
    const runCommand = async (...args: string[]) => {
      const { code, stdout, stderr } = await shoal.shoal(args);
      log(stdout + stderr);
      if (code !== 0) throw new Error(`shoal ${args.join(' ')} failed`);
    };
    let plannedReboot: Promise<void> | undefined;
    return {
      async stop(how) {
        shoal.stopped = name;
        if (how === 'stop') writeFileSync(marker(), '');
        await cluster.local(how, '--host', name);
        await until(`${name} to be down`, async () =>
          (await cluster.nodes(shoal.manager)).some(
            ({ Description, Status }) => Description.Hostname === name && Status.State === 'down',
          ),
        );
      },
      async planReboot() {
        shoal.stopped = name;
        // Compose's reboot also stops all replicas of a service at once.
        const command = runCommand(
          'cluster',
          'reboot',
          name,
          '--lb-delay',
          '0s',
          '--allow-downtime',
        );
        const ended = command.then(
          () => true,
          () => true,
        );
        while (!existsSync(marker())) {
          if (!(await Promise.race([ended, sleep(POLL_MS, false)]))) continue;
          shoal.stopped = undefined;
          await command;
          throw new Error(`shoal cluster reboot has skipped ${name}`);
        }
        plannedReboot = command;
        await cluster.local('stop', '--host', name);
      },
      async start() {
        await cluster.local('start', '--host', name);
        const command = plannedReboot;
        plannedReboot = undefined;
        try {
          await command;
        } finally {
          // The next group of seeds uses the host, even if the command has failed.
          await cluster.ready(shoal.manager, cluster.hosts.length);
          shoal.stopped = undefined;
        }
      },
      node: (command, ...flags) => runCommand('node', command, name, ...flags),
    };
  }

  #directories({ stack }: Project): string[] {
    return [join(this.#hosts.projects, stack), join(this.#hosts.reference, stack)];
  }

  #all(): (readonly [TestCluster, Host])[] {
    const { docker, shoal } = this.#hosts;
    return [[docker, this.compose.host], ...shoal.hosts.map((host) => [shoal, host] as const)];
  }
}
