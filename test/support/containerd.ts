// A private containerd in a temporary directory, for tests that need a real one. Requires root.

import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, rmSync } from 'node:fs';
import { copyFile, mkdir, mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pack } from 'tar-stream';
import {
  containerdCommand,
  waitReady,
} from '../../agent/containers/runtime/containerd/io/containerd-daemon.ts';
import { ContainerdRuntime, type RuntimeOptions } from '../../agent/containers/runtime/runtime.ts';
import { ContainerdClient } from '../../agent/host/containerd/io/containerd.ts';
import { ContainerdImages } from '../../agent/image/images.ts';
import type { RegistryOptions } from '../../agent/image/io/registry-host.ts';
import { systemClock } from '../../shared/io/system.ts';
import { silentLog } from '../../shared/log.ts';
import { sanitized } from './c-programs.ts';
import { fakeSpace } from './disk.ts';
import { testProgram } from './programs.ts';

/** Returns the directory in which `containerd-versions.sh` installed containerd `1.7` or `2`. */
export function containerdFolder(version: string): string {
  const cache = process.env.SHOAL_TEST_CACHE ?? '/var/cache/shoal';
  const folder = join(cache, 'containerd', version, 'bin');
  if (!existsSync(folder)) throw new Error(`${folder} is missing: run deploy/setup.sh --test`);
  return folder;
}

/** Returns PATH with a containerd version in front. An empty version selects the installed containerd. */
export function containerdPath(version: string, path = process.env.PATH ?? ''): string {
  return version === '' ? path : `${containerdFolder(version)}:${path}`;
}

async function copyPrograms(folder: string): Promise<void> {
  await mkdir(folder, { recursive: true });
  for (const name of ['shoal-logger', 'shoal-files'] as const) {
    await copyFile(await sanitized(name), join(folder, name));
  }
}

export class TestContainerd {
  readonly folder: string;
  readonly name: string;
  readonly paths: { root: string; state: string; address: string };
  readonly cgroupParent: string;
  #process: ChildProcess | undefined;
  readonly #clients: ContainerdClient[] = [];
  readonly #runtimes: ContainerdRuntime[] = [];

  private constructor(folder: string) {
    this.folder = folder;
    this.name = folder.slice(folder.lastIndexOf('-') + 1).toLowerCase();
    this.cgroupParent = `/shoal-test-${this.name}`;
    this.paths = {
      root: join(folder, 'root'),
      state: join(folder, 'run/state'),
      address: join(folder, 'run/c.sock'),
    };
  }

  static async start(version = ''): Promise<TestContainerd> {
    // The socket's path must stay below 108 bytes.
    const made = new TestContainerd(await mkdtemp(join(tmpdir(), 'shoal-')));
    mkdirSync(join(made.folder, 'run'));
    await copyPrograms(join(made.folder, 'bin'));
    await made.startDaemon(version);
    return made;
  }

  /** Starts containerd. `version` has the same meaning as in `containerdPath`. */
  async startDaemon(version = ''): Promise<void> {
    const { argv, env } = containerdCommand(
      this.paths,
      join(this.folder, 'bin/shoal-logger'),
      containerdPath(version),
    );
    const [command = '', ...args] = argv;
    this.#process = spawn(command, args, {
      env,
      stdio: ['ignore', 'ignore', process.env.SHOAL_TEST_DEBUG ? 'inherit' : 'ignore'],
      detached: true,
    });
    try {
      await waitReady(this.paths.address, AbortSignal.timeout(100_000));
    } catch (error) {
      await this.killDaemon(); // Otherwise the process would leak.
      throw error;
    }
  }

  get pid(): number {
    return this.#process?.pid ?? 0;
  }

  /** Kills containerd. Its containers keep running. */
  async killDaemon(): Promise<void> {
    const child = this.#process;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const ended = new Promise((done) => child.once('exit', done));
    child.kill('SIGKILL');
    await ended;
  }

  client(): ContainerdClient {
    const client = new ContainerdClient({ address: this.paths.address, namespace: this.name });
    this.#clients.push(client);
    return client;
  }

  images(
    registries: RegistryOptions = {},
    client = this.client(),
    space = fakeSpace(),
  ): ContainerdImages {
    return new ContainerdImages({ client, registries, space, clock: systemClock, log: silentLog });
  }

  async runtime(options: Partial<RuntimeOptions> = {}): Promise<ContainerdRuntime> {
    const runtime = new ContainerdRuntime({
      client: this.client(),
      stateDir: join(this.folder, 'state'),
      runDir: join('/dev/shm', `shoal-test-${this.name}`),
      cgroupParent: () => this.cgroupParent,
      runcRoot: join(this.folder, 'run/runc'),
      containerdState: this.paths.state,
      loggerPath: join(this.folder, 'bin/shoal-logger'),
      fileToolPath: join(this.folder, 'bin/shoal-files'),
      clock: systemClock,
      log: silentLog,
      ...options,
    });
    this.#runtimes.push(runtime);
    await runtime.open(AbortSignal.timeout(100_000));
    return runtime;
  }

  /** Removes everything. Returns any leaked processes, mounts, directories and cgroups. */
  async stop(): Promise<string[]> {
    const leftovers: string[] = [];
    const runtime = this.#runtimes.at(-1);
    if (runtime !== undefined) {
      const all = await runtime.list();
      await Promise.all(all.map(({ config }) => runtime.remove(config.id, { force: true })));
    }
    await Promise.all(this.#runtimes.map((each) => each.close()));
    for (const client of this.#clients) client.close();
    // Loggers and shims exit shortly after their container.
    for (let turn = 0; turn < 3_000 && this.processes().length > 0; turn += 1) await delay(20);
    leftovers.push(...this.processes());
    await this.killDaemon();
    const mounts = readFileSync('/proc/mounts', 'utf8').split('\n');
    leftovers.push(...mounts.filter((line) => line.includes(this.folder)));
    for (const folder of [
      'state/containers',
      'run/runc',
      'run/state/io.containerd.runtime.v2.task',
    ]) {
      // Newer versions of crun cache their seccomp filters there.
      leftovers.push(
        ...leaves(join(this.folder, folder)).filter((path) => !path.endsWith('/.cache')),
      );
    }
    leftovers.push(...this.#cgroups());
    rmSync(join('/dev/shm', `shoal-test-${this.name}`), { recursive: true, force: true });
    rmSync(this.folder, { recursive: true, force: true });
    return leftovers;
  }

  /** Returns the shim and logger processes of this containerd. */
  processes(): string[] {
    return readdirSync('/proc')
      .filter((name) => /^\d+$/.test(name))
      .flatMap((pid) => {
        try {
          const line = readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ');
          return line.includes(this.folder) && !line.startsWith('containerd --config')
            ? [`${pid} ${line}`]
            : [];
        } catch {
          return [];
        }
      });
  }

  #cgroups(): string[] {
    const left: string[] = [];
    for (const root of ['/sys/fs/cgroup', ...leavesOf('/sys/fs/cgroup')]) {
      const parent = join(root, this.cgroupParent);
      if (!existsSync(parent)) continue;
      left.push(...leavesOf(parent));
      try {
        rmdirSync(parent);
      } catch {
        left.push(parent);
      }
    }
    return left;
  }
}

/** Lists the per-container directories below `folder`, skipping the level of containerd namespaces. */
function leaves(folder: string): string[] {
  return leavesOf(folder).flatMap((path) =>
    path.includes('containers/') ? [path] : leavesOf(path),
  );
}

function leavesOf(folder: string): string[] {
  try {
    return readdirSync(folder, { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map((entry) => join(folder, entry.name));
  } catch {
    return [];
  }
}

/** Yields a tar archive of a small root file system with busybox, its common commands and two users. */
export async function* busyboxRootfs(): AsyncGenerator<Uint8Array> {
  const tar = pack();
  for (const name of ['bin', 'etc', 'tmp', 'proc', 'sys', 'dev', 'home']) {
    tar.entry({ name: `${name}/`, type: 'directory', mode: name === 'tmp' ? 0o1777 : 0o755 });
  }
  tar.entry({ name: 'bin/busybox', mode: 0o755 }, readFileSync(testProgram('busybox')));
  const commands =
    `sh cat echo sleep id ls true false env pwd hostname stat mount head tail seq yes dd tr
    wc sort grep kill trap touch mkdir ps date sync stty test usleep`.split(/\s+/);
  for (const name of commands) {
    tar.entry({ name: `bin/${name}`, type: 'symlink', linkname: 'busybox' });
  }
  tar.entry(
    { name: 'etc/passwd' },
    'root:x:0:0:root:/root:/bin/sh\nweb:x:1000:1001:web:/home:/bin/sh\n',
  );
  tar.entry({ name: 'etc/group' }, 'root:x:0:\nwheel:x:10:root\nweb:x:1001:\nlog:x:1002:web\n');
  tar.entry({ name: 'bin/not-executable', mode: 0o644 }, '#!/bin/sh\n');
  tar.finalize();
  for await (const chunk of tar as AsyncIterable<Buffer>) yield chunk;
}
