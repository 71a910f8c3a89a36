// A client machine that has only the clients and an SSH key.
import { execFile } from 'node:child_process';
import { chown, mkdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { type SshdOptions, SshFixture } from '../../support/sshd.ts';
import type { Host, Output, TestCluster } from './cluster.ts';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
export const NOBODY = 65_534;

/** Hides the hosts' files and sockets. The checkout can be in a directory that only root can enter. */
const ISOLATE = `mount --bind "$0" /mnt
mount -t tmpfs tmpfs "\${SHOAL_LOCAL_STATE:-/var/lib/shoal-local}"
mount -t tmpfs tmpfs /run
exec setpriv --reuid ${NOBODY} --regid ${NOBODY} --clear-groups "$@"`;

/** An unprivileged user who shares no files with the hosts. Call `close` in `test.after.always`. */
export class Laptop {
  readonly ssh: SshFixture;
  /** The working directory of the user's commands. */
  readonly directory: string;
  readonly #cluster: TestCluster;
  readonly #machine: string | undefined;

  private constructor(ssh: SshFixture, cluster: TestCluster, machine: string | undefined) {
    this.ssh = ssh;
    this.directory = join(ssh.home, 'shop');
    this.#cluster = cluster;
    this.#machine = machine;
  }

  /** `machine` is the machine of a site whose network the client uses. */
  static async create(cluster: TestCluster, machine?: string): Promise<Laptop> {
    const laptop = new Laptop(await SshFixture.create(NOBODY), cluster, machine);
    await symlink('/mnt/deploy/shoal', join(laptop.ssh.home, 'bin/shoal'));
    // Tests check that Docker's client keeps working. The set-up can have put it into the cache.
    const { stdout } = await promisify(execFile)('sh', ['-c', 'realpath "$(command -v docker)"']);
    await symlink(stdout.trim(), join(laptop.ssh.home, 'bin/docker'));
    await mkdir(laptop.directory);
    await chown(laptop.directory, NOBODY, NOBODY);
    return laptop;
  }

  /** Starts sshd on a host, and hides the client's files from that host. */
  async trust(host: Host, options?: SshdOptions): ReturnType<SshFixture['serveHost']> {
    const sshd = await this.ssh.serveHost(this.#cluster, host, options);
    await sshd.shell(`mount -t tmpfs tmpfs ${this.ssh.home}`);
    return sshd;
  }

  /** Runs a shell script. Its standard error is part of `stdout`. */
  async run(script: string): Promise<Omit<Output, 'stderr'>> {
    const { home, env } = this.ssh;
    const variables = Object.entries({ ...env, PATH: `${home}/bin:/usr/local/bin:/usr/bin:/bin` });
    const site = ['exec', '--name', this.#cluster.name, '--host', this.#machine ?? '', '--'];
    const [program = '', ...args] = [
      ...(this.#machine ? [`${ROOT}deploy/local-cluster`, ...site] : ['unshare', '--mount']),
      ...['sh', '-ec', ISOLATE, ROOT, 'env', '-i', '-C', this.directory],
      ...variables.map(([name, value]) => `${name}=${value}`),
      ...['sh', '-ec', `exec 2>&1\n${script}`],
    ];
    const { code, stdout, stderr } = await promisify(execFile)(program, args, {
      timeout: 600_000,
    }).then(
      (output) => ({ code: 0, ...output }),
      (error: Output) => error,
    );
    return { code, stdout: `${stdout}${stderr}`.trim() };
  }

  /** Like `run`, but throws if the script fails. */
  async ok(script: string): Promise<string> {
    const { code, stdout } = await this.run(script);
    if (code !== 0) throw new Error(`${script} failed:\n${stdout}`);
    return stdout;
  }

  close(): Promise<void> {
    return this.ssh.close();
  }
}
