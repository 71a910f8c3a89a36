// Runs OpenSSH's sshd for tests, and sets up a client that has its own key, configuration and known hosts.
//
// Each server has the users `root`, `member` (in the group `docker`), `admin` (sudo without a password) and `guest` (neither).
import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { freePort } from './ports.ts';

const run = promisify(execFile);
const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const HOST_SCRIPT = `${ROOT}test/support/sshd-host.sh`;

export type Sshd = Readonly<{
  port: number;
  /** Runs a shell script as root in the server's mount namespace, and returns its output. */
  shell(script: string): Promise<string>;
  /** Returns the number of successful logins so far. */
  logins(): number;
  /** Stops sshd. A server on loopback also closes its connections. */
  stop(): Promise<void>;
}>;

export type SshdOptions = Readonly<{
  /** The checkout that provides `shoal` on the server. The default is this one. With `false`, `shoal` is not installed. */
  checkout?: string | false;
  /** Whether the server has uutils and sudo-rs, like Ubuntu 26.04. */
  hasUutils?: boolean;
}>;

/** An SSH client and the servers that accept its key. Call `close` in `test.after.always`. */
export class SshFixture {
  /** The client's home directory. */
  readonly home = mkdtempSync(join(tmpdir(), 'shoal-ssh-'));
  /** The password of all users. */
  readonly password = randomBytes(12).toString('hex');
  readonly #servers: Sshd[] = [];

  private constructor() {}

  /** Creates the client's files. They belong to `uid`, for a client that does not run as root. */
  static async create(uid = 0): Promise<SshFixture> {
    const fixture = new SshFixture();
    const { home, password } = fixture;
    for (const name of ['client', 'host'])
      await run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(home, name)]);
    writeFileSync(join(home, 'password'), password);
    writeFileSync(join(home, 'machine-run-device'), String(statSync('/run').dev));
    writeFileSync(join(home, 'known_hosts'), `* ${readFileSync(join(home, 'host.pub'))}`);
    fixture.configure();
    // ssh finds its configuration through /etc/passwd and ignores $HOME. `ssh.pid` identifies the newest ssh.
    mkdirSync(join(home, 'bin'));
    const wrapper = `#!/bin/sh\necho $$ >${home}/ssh.pid\nexec /usr/bin/ssh -F ${home}/ssh_config "$@"\n`;
    writeFileSync(join(home, 'bin/ssh'), wrapper, { mode: 0o755 });
    await run('chown', ['-R', String(uid), home]);
    return fixture;
  }

  /** The complete environment for `ssh`, `shoal` and `docker` on the client. */
  get env(): Record<string, string> {
    const { home } = this;
    return {
      PATH: `${home}/bin:${process.env.PATH}`,
      HOME: home,
      // The client keeps the sockets of its shared connections there.
      TMPDIR: home,
      DOCKER_CONFIG: `${home}/.docker`,
    };
  }

  /** Rewrites the client's configuration. `lines` take precedence over the defaults. */
  configure(...lines: string[]): void {
    const { home } = this;
    const defaults = [
      'Host *',
      `IdentityFile ${home}/client`,
      'IdentityAgent none',
      `UserKnownHostsFile ${home}/known_hosts`,
      'GlobalKnownHostsFile /dev/null',
      'StrictHostKeyChecking yes',
      'UpdateHostKeys no',
      'BatchMode yes',
      // The default key exchange costs 0.1 s of CPU time for each login.
      'KexAlgorithms curve25519-sha256',
    ];
    writeFileSync(join(home, 'ssh_config'), `${[...lines, ...defaults].join('\n')}\n`);
  }

  /** Starts sshd on port 22 of a host of `local-cluster`. Call it again after the host has restarted. */
  serveHost(
    cluster: Readonly<{ name: string }>,
    host: Readonly<{ name: string; socket: string }>,
    options: SshdOptions = {},
  ): Promise<Sshd> {
    const prefix = [`${ROOT}deploy/local-cluster`, 'exec', '--name', cluster.name];
    const enter = [...prefix, '--host', host.name, '--'];
    return this.#serve(enter, host.socket, '0.0.0.0', 22, options);
  }

  /** Starts sshd on a free port of 127.0.0.1, as a server whose daemon listens on `socket`. */
  async serveSocket(socket: string, options: SshdOptions = {}): Promise<Sshd> {
    const unshare = ['unshare', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];
    const enter = [
      ...unshare,
      'sh',
      '-c',
      'mount -t tmpfs -o mode=755 tmpfs /run && exec "$@"',
      'sh',
    ];
    return this.#serve(enter, socket, '127.0.0.1', await freePort(), options);
  }

  async close(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.stop()));
    rmSync(this.home, { recursive: true, force: true });
  }

  async #serve(
    [program = '', ...enter]: readonly string[],
    socket: string,
    address: string,
    port: number,
    { checkout = ROOT, hasUutils }: SshdOptions,
  ): Promise<Sshd> {
    const args = [HOST_SCRIPT, this.home, socket, address, String(port), checkout || ''];
    if (hasUutils) args.push('uutils');
    const child = spawn(program, [...enter, 'bash', ...args], {
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    const exited = once(child, 'exit');
    let log = '';
    await new Promise<void>((resolve, reject) => {
      child.stderr.on('data', (chunk: Buffer) => {
        log += chunk;
        if (log.includes('Server listening on')) resolve();
      });
      child.once('close', () => reject(new Error(`sshd did not start: ${log}`)));
    });
    // Both nsenter and unshare fork, so sshd is the only child of the spawned process.
    const pid = Number((await run('pgrep', ['-P', String(child.pid)])).stdout);
    const server: Sshd = {
      port,
      shell: async (script) =>
        (await run('nsenter', ['--target', String(pid), '--mount', '--pid', 'sh', '-ec', script]))
          .stdout,
      logins: () => log.match(/^Accepted /gm)?.length ?? 0,
      async stop() {
        if (child.exitCode === null && child.signalCode === null) process.kill(pid, 'SIGTERM');
        await exited;
        child.stderr.destroy();
      },
    };
    this.#servers.push(server);
    return server;
  }
}
