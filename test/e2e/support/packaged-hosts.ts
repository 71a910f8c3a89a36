// Gives the hosts of a local cluster a package manager and an init system of their own (`test/support/fake-system.sh`).
// The hosts share this machine's kernel and files, so the fakes also cover the real programs in each host's mount namespace.
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { compareVersions } from '../../../shared/upgrade-path.ts';
import { PREVIOUS_RELEASE, SHOAL_VERSION } from '../../../shared/version.ts';
import {
  controlFile,
  FAKED_PROGRAMS,
  fakePackage,
  fakePrograms,
} from '../../support/fake-system.ts';
import type { Host, TestCluster } from './cluster.ts';

const ROOT = resolve(import.meta.dirname, '../../..');
const SYSTEM = '/run/fake-system';

export type HistoryEntry = Readonly<{ host: string; atMs: number; event: string }>;

export class PackagedHosts {
  readonly directory = mkdtempSync(join(tmpdir(), 'shoal-packaged-'));
  readonly #programs = fakePrograms(this.directory);
  readonly #cluster: TestCluster;

  constructor(cluster: TestCluster) {
    this.#cluster = cluster;
  }

  /** Starts the cluster with a package that runs the checkout `root`. */
  async up(
    hosts: number,
    managers: number,
    root: string,
    version: string,
    ...flags: string[]
  ): Promise<void> {
    for (let i = 1; i <= hosts; i++) {
      mkdirSync(join(this.directory, `h${i}`));
      writeFileSync(join(this.directory, `h${i}/root`), root);
      writeFileSync(join(this.directory, `h${i}/control`), controlFile(version));
    }
    mkdirSync(join(this.directory, 'deploy'));
    writeFileSync(
      join(this.directory, 'deploy/shoald'),
      `set -e
[ "$PPID" = 1 ] && [ "$(cat /proc/1/comm)" = bash ] || { echo 'not a host of a local cluster' >&2; exit 1; }
if [ ! -d ${SYSTEM} ]; then
  for name in ${FAKED_PROGRAMS.join(' ')}; do
    if real=$(command -v $name); then mount --bind ${this.#programs}/$name "$real"; fi
  done
  mkdir -p ${SYSTEM} /run/systemd/system
  mount --bind ${this.directory}/$(hostname) ${SYSTEM}
  rm -f ${SYSTEM}/rebooting
fi
echo $$ >${SYSTEM}/pid.new && mv ${SYSTEM}/pid.new ${SYSTEM}/pid
PATH=${this.#programs}:$PATH exec bash "$(cat ${SYSTEM}/root)/deploy/shoald" "$@"
`,
    );
    await this.#cluster.up(hosts, managers, '--root', this.directory, ...flags);
  }

  /** Builds a package that runs the checkout `root`. */
  packageOf(root: string, version: string): Promise<string> {
    return fakePackage(this.directory, version, SYSTEM, root);
  }

  /** Builds a package of this checkout that is newer than the previous release, whose version the checkout has until the next one. */
  async nextPackage(): Promise<Readonly<{ file: string; version: string }>> {
    const isReleased = compareVersions(SHOAL_VERSION, PREVIOUS_RELEASE) === 0;
    const version = isReleased ? '99.0.0' : SHOAL_VERSION;
    const root = isReleased ? await this.checkoutWith(version) : ROOT;
    return { file: await this.packageOf(root, version), version };
  }

  /** Builds a copy of this checkout that has another version, and returns its directory. */
  async checkoutWith(version: string): Promise<string> {
    const copy = join(this.directory, version);
    const script = `mkdir -p ${copy}/node_modules/.cache
cp -a agent cli deploy manager native shared web package.json tsconfig.json ${copy}
cp -a node_modules/.cache/shoal ${copy}/node_modules/.cache
ln -s "$PWD"/node_modules/{*,.bin,.package-lock.json} ${copy}/node_modules
sed -i "s/SHOAL_VERSION = '.*'/SHOAL_VERSION = '${version}'/" ${copy}/shared/version.ts
${copy}/deploy/shoald --version`;
    await promisify(execFile)('bash', ['-ec', script], { cwd: ROOT });
    return copy;
  }

  /** Runs the client of the checkout `root` in `directory`, and returns its exit code and all of its output. */
  shoal(args: readonly string[], env: Readonly<Record<string, string>> = {}, root = ROOT) {
    const DOCKER_HOST = `unix://${this.#cluster.host(1).socket}`;
    const options = {
      cwd: this.directory,
      env: { ...process.env, DOCKER_HOST, SHOAL_PASSPHRASE: 'secret', ...env },
    };
    return new Promise<{ code: unknown; text: string }>((done) => {
      execFile(`${root}/deploy/shoal`, args, options, (error, stdout, stderr) =>
        done({ code: error?.code ?? 0, text: stderr + stdout }),
      );
    });
  }

  pathOf({ name }: Host, file: string): string {
    return join(this.directory, name, file);
  }

  /** Returns the installations and reboots of all hosts in order, and forgets them. */
  takeHistory(): HistoryEntry[] {
    const entries = this.#cluster.hosts.flatMap((host) => {
      const path = this.pathOf(host, 'history');
      const lines = existsSync(path) ? readFileSync(path, 'utf8').trim().split('\n') : [];
      rmSync(path, { force: true });
      return lines.map((line) => ({
        host: host.name,
        atMs: Number.parseInt(line, 10),
        event: line.replace(/^\d+ /, ''),
      }));
    });
    return entries.sort((a, b) => a.atMs - b.atMs);
  }

  /** Restarts each host that requests a reboot while `work` runs. */
  async withReboots<T>(
    work: () => Promise<T>,
    beforeStop?: (host: Host) => Promise<void>,
  ): Promise<T> {
    let isOver = false;
    const restarts = this.#cluster.hosts.map(async (host) => {
      for (; !isOver; await delay(100)) {
        if (!existsSync(this.pathOf(host, 'rebooting'))) continue;
        await beforeStop?.(host);
        await this.#cluster.local('stop', '--host', host.name);
        await this.#cluster.local('start', '--host', host.name);
      }
    });
    const result = work().finally(() => {
      isOver = true;
    });
    return (await Promise.all([result, ...restarts]))[0] as T;
  }

  async down(): Promise<void> {
    await this.#cluster
      .down()
      .finally(() => rmSync(this.directory, { recursive: true, force: true }));
  }
}
