// Runs manager processes on loopback as shoald does, with their Raft logs on disk, but without a local agent.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { managerControl } from '../../../agent/api/engine/io/control-client.ts';
import type { ControlClient } from '../../../agent/api/engine/types.ts';
import { NodeStore } from '../../../agent/cluster/node/io/node-store.ts';
import { managerLink } from '../../../agent/cluster/session/io/manager-link.ts';
import { ManagerDirectory } from '../../../agent/cluster/session/managers.ts';
import { AgentSession } from '../../../agent/cluster/session/session.ts';
import { SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { NodeDescription } from '../../../shared/gen/shoal/v1/objects.ts';
import { systemClock, systemRandom } from '../../../shared/io/system.ts';
import { silentLog } from '../../../shared/log.ts';
import { IdentityHolder, type TlsIdentity } from '../../../shared/pki/identity.ts';
import type { ManagerMode, ManagerStart } from '../../../shared/process/manager-start.ts';
import { FEATURES } from '../../../shared/version-gates/table.ts';
import { freePort } from '../../support/ports.ts';
import { cpuSeconds, sum } from './measure.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const COMPILED = join(ROOT, 'node_modules/.cache/shoal/scale');
const PROBE = fileURLToPath(new URL('probe.mjs', import.meta.url));
/** The Node flags of deploy/shoald. */
const FLAGS = ['--use-openssl-ca', '--no-memory-reducer'];

export function compile(): void {
  const strip = join(ROOT, 'deploy/strip.ts');
  execFileSync(process.execPath, ['--disable-warning=ExperimentalWarning', strip, COMPILED]);
}

type Member = Readonly<{ nodeId: string; clusterId: string; identity: TlsIdentity }>;

export class Manager {
  readonly name: string;
  readonly start: Omit<ManagerStart, 'mode'>;
  readonly control: ControlClient;
  log = '';
  readonly #probe: string;
  readonly #profiles: string | undefined;
  #child: ChildProcess | undefined;
  #earlierSeconds = 0;

  /** Prepares a manager's state directory. `profiles` is the directory for CPU profiles. */
  static async create(directory: string, name: string, member: Member, profiles?: string) {
    const store = new NodeStore(join(directory, name));
    await store.saveIdentity(member.identity);
    mkdirSync(store.managerDir, { recursive: true });
    const address = `127.0.0.1:${await freePort()}`;
    const raftAddress = `127.0.0.1:${await freePort()}`;
    const start = {
      nodeId: member.nodeId,
      clusterId: member.clusterId,
      stateDir: store.managerDir,
      certificateDir: store.certificateDir,
      socketPath: join(directory, name, 'manager.sock'),
      listenAddress: address,
      advertiseAddress: address,
      raftListenAddress: raftAddress,
      raftAdvertiseAddress: raftAddress,
    };
    return new Manager(name, start, join(directory, name, 'probe'), profiles);
  }

  private constructor(name: string, start: Manager['start'], probe: string, profiles?: string) {
    this.name = name;
    this.start = start;
    this.control = managerControl(start.socketPath).by(SOCKET_CALLER);
    this.#probe = probe;
    this.#profiles = profiles;
    writeFileSync(probe, '');
  }

  get pid(): number {
    return this.#child?.pid ?? 0;
  }

  get isAlive(): boolean {
    return this.#child?.exitCode === null && this.#child.signalCode === null;
  }

  /** The CPU time of this manager, including its earlier processes. */
  get cpuSeconds(): number {
    return this.#earlierSeconds + (this.isAlive ? cpuSeconds(this.pid) : 0);
  }

  /** Starts the process, and resolves when it serves requests. */
  run(mode: ManagerMode): Promise<void> {
    const env = {
      ...process.env,
      MALLOC_ARENA_MAX: '1',
      SHOAL_LIB: join(ROOT, 'node_modules/.cache/shoal'),
      SCALE_PROBE: this.#probe,
      SCALE_PROFILE: this.#profiles ?? '',
    };
    const args = [...FLAGS, '--import', PROBE, join(COMPILED, 'manager/main.js')];
    const child = spawn(process.execPath, args, { env });
    this.#child = child;
    child.stdin.end(JSON.stringify({ ...this.start, mode }));
    return new Promise((resolve, reject) => {
      const onOutput = (data: Buffer) => {
        this.log += data;
        if (data.includes('manager is up')) resolve();
      };
      child.stdout.on('data', onOutput);
      child.stderr.on('data', onOutput);
      child.on('exit', () => reject(new Error(`${this.name} exited: ${this.log.slice(-1000)}`)));
    });
  }

  async kill(): Promise<void> {
    if (this.#child === undefined || !this.isAlive) return;
    this.#earlierSeconds = this.cpuSeconds;
    const exited = once(this.#child, 'exit');
    this.#child.kill('SIGKILL');
    await exited;
  }

  /**
   * Reports the features of this manager's node in a short session, as its shoald would. Otherwise the cluster would
   * treat the manager as an older version, and keep the gated features off.
   */
  async announceFeatures(identity: TlsIdentity): Promise<void> {
    const { nodeId, socketPath } = this.start;
    const managers = new ManagerDirectory(nodeId, [], systemRandom);
    managers.setLocal(`unix://${socketPath}`);
    const ignore = () => undefined;
    const session = new AgentSession({
      link: managerLink(new IdentityHolder(identity)),
      managers,
      handler: { assignments: ignore, update: ignore, logs: ignore, connected: ignore },
      clock: systemClock,
      random: systemRandom,
      log: silentLog,
      description: NodeDescription.fromPartial({ hostname: this.name, features: [...FEATURES] }),
      address: '127.0.0.1',
    });
    session.start();
    while (!(await this.control.get('node', nodeId)).description?.features.length) await sleep(50);
    await session.goodbye('the node runs no tasks');
    await session.close();
  }

  /** Stops or continues the process. */
  setPaused(isPaused: boolean): void {
    if (this.isAlive) this.#child?.kill(isPaused ? 'SIGSTOP' : 'SIGCONT');
  }

  /** Returns the CPU time of the main thread's longest event-loop turn. */
  longestTurnMs(sinceMs: number): number {
    const rows = readFileSync(this.#probe, 'utf8').trim().split('\n');
    const recent = rows.map((row) => row.split(' ').map(Number)).filter(([at = 0]) => at > sinceMs);
    return Math.max(0, ...recent.map(([, ms = 0]) => ms));
  }

  /** Writes the CPU profile since the last call, if profiling is enabled. */
  saveProfile(title: string): void {
    if (this.#profiles === undefined || !this.isAlive) return;
    const name = `${title.trim().replaceAll(/\W+/g, '-')}.${this.name}.cpuprofile`;
    mkdirSync(this.#profiles, { recursive: true });
    writeFileSync(`${this.#probe}.name`, join(this.#profiles, name));
    this.#child?.kill('SIGUSR2');
  }

  get diskBytes(): number {
    const files = readdirSync(join(this.start.stateDir, 'raft'), {
      recursive: true,
      withFileTypes: true,
    });
    const blocksOf = (path: string) => statSync(path, { throwIfNoEntry: false })?.blocks ?? 0;
    return 512 * sum(files.map(({ parentPath, name }) => blocksOf(join(parentPath, name))));
  }
}
