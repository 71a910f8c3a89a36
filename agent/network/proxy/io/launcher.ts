import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { chmod, chown, mkdir, readFile, rm } from 'node:fs/promises';
import { resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import type { Clock } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { replaceFileSync } from '../../../../shared/io/replace-file.ts';
import { startProcess } from '../../../../shared/io/run-program.ts';
import type { Log } from '../../../../shared/log.ts';
import { commandLine, isAlive, killProcess } from '../../../host/process/io/processes.ts';
import { readPid, Supervisor, writePid } from '../../../host/process/io/supervisor.ts';
import { proxyTableScript } from '../../kernel/call-rules.ts';
import { run, TOOL_ENV } from '../../kernel/io/run.ts';
import { CALLS_PORT } from '../../model/names.ts';
import type { Diversions, ProxyBinding } from '../attachment.ts';
import type { ProxyProcess } from '../haproxy/types.ts';
import { InstalledHaproxy } from './installed-haproxy.ts';
import { activityOf, childrenOf } from './process-tree.ts';

/**
 * The proxy's user ID and group ID. Neither Debian nor systemd assigns it. Any process with this ID could read the
 * proxy's memory, so `nobody` is not suitable.
 */
export const PROXY_USER = 65521;
/** Longer than the launcher's own grace period, after which it kills the proxy. */
const STOP_MS = 5_000;
/** Sends the launcher's errors to the standard output, which separates them from the warnings of a wrapper. */
const REDIRECT = ['sh', '-c', 'exec "$@" 2>&1 >/dev/null', 'sh'] as const;

/** The descriptors of the sockets that the launcher opens, by its argument. */
const LISTENERS = {
  none: { http: [], https: [] },
  ipv4: { http: [3], https: [4] },
  dual: { http: [3, 5], https: [4, 6] },
} as const;

type Argv = readonly [string, ...string[]];

export type ProxyLauncherOptions = Readonly<{
  /** Path of `shoal-proxy`. */
  program: string;
  /** A directory on a tmpfs that belongs to the proxy alone. */
  directory: string;
  /** Wraps a command so that it runs outside shoald's systemd unit. The wrapper must keep its process ID. */
  place: (argv: Argv) => Argv;
  /** Overrides the paths at which HAProxy is expected. */
  binaries?: readonly string[];
  clock: Clock;
  log: Log;
}>;

/** Starts, finds and stops `shoal-proxy`, which runs HAProxy in a sandbox and outlives shoald. */
export class ProxyLauncher {
  readonly #options: ProxyLauncherOptions;
  readonly #paths;
  readonly #installed: InstalledHaproxy;

  constructor(options: ProxyLauncherOptions) {
    this.#options = options;
    this.#installed = new InstalledHaproxy(options.binaries);
    const path = (name: string) => resolve(options.directory, name);
    this.#paths = {
      binding: path('binding.json'),
      config: path('config'),
      diversions: path('diversions.json'),
      log: path('proxy.log'),
      pid: path('launcher.pid'),
      root: path('root'),
      sockets: path('sockets'),
    };
  }

  get logFile(): string {
    return this.#paths.log;
  }

  isRunning(): boolean {
    const pid = readPid(this.#paths.pid);
    return pid !== 0 && isAlive(pid);
  }

  /** Returns the parameters of the running proxy, which an earlier shoald may have started. */
  async running(): Promise<ProxyBinding | undefined> {
    return this.isRunning() ? JSON.parse(await readFile(this.#paths.binding, 'utf8')) : undefined;
  }

  /** Returns the last result of `saveDiversions`, with which a restarted shoald keeps the proxy's links. */
  async savedDiversions(): Promise<Diversions> {
    const { diversions } = this.#paths;
    return new Map(existsSync(diversions) ? JSON.parse(await readFile(diversions, 'utf8')) : []);
  }

  saveDiversions(diversions: Diversions): void {
    replaceFileSync(this.#paths.diversions, JSON.stringify([...diversions]));
  }

  /** Makes the proxy's namespace pass the calls that arrive from other networks to HAProxy. */
  async acceptCalls(netnsPath: string, address: string): Promise<void> {
    const args = [`--net=${netnsPath}`, 'nft', '-f', '-'];
    const { status, stderr } = await run('nsenter', args, proxyTableScript(address));
    if (status !== 0) throw refusal(`cannot create the rules of internal routes: ${stderr.trim()}`);
  }

  /** Creates the proxy's directories, and returns the process without starting it. */
  async prepare(binding: ProxyBinding, netnsPath: string): Promise<ProxyProcess> {
    const { config, sockets, root } = this.#paths;
    for (const path of [config, sockets, root]) await mkdir(path, { recursive: true, mode: 0o700 });
    await chmod(this.#options.directory, 0o700);
    await chown(sockets, PROXY_USER, PROXY_USER);
    await chown(config, 0, PROXY_USER);
    // New files inherit the group.
    await chmod(config, 0o2750);
    const hasIpv6 = existsSync('/proc/net/if_inet6');
    const families = binding.httpPort === 0 ? 'none' : hasIpv6 ? 'dual' : 'ipv4';
    return {
      directory: config,
      socketDirectory: sockets,
      listeners: { ...LISTENERS[families], internal: `0.0.0.0:${CALLS_PORT}` },
      // A running launcher keeps its path, even if another one has precedence by now.
      binary: async () =>
        this.#installed.describe(this.#installed.path(commandLine(readPid(this.#paths.pid)))),
      activity: () => {
        const master = this.#master();
        return master === undefined ? undefined : activityOf(master);
      },
      kill: () => {
        // The master is the first process of a PID namespace, so its workers exit with it.
        const master = this.#master();
        if (master !== undefined) killProcess(master);
      },
      isRunning: async () => this.isRunning(),
      start: (args) => this.#start(binding, netnsPath, families, args),
      stop: () => this.stop(),
    };
  }

  /** Frees the ports at once, and gives requests in progress a few seconds to finish. */
  stop(): Promise<void> {
    const { clock, log } = this.#options;
    const spec = { name: 'shoal-proxy', argv: ['false'] as const, pidFile: this.#paths.pid };
    return new Supervisor(spec, clock, log).stop(STOP_MS);
  }

  /** Stops the proxy and deletes its files, which include private keys. */
  async remove(): Promise<void> {
    await this.stop();
    await rm(this.#options.directory, { recursive: true, force: true });
  }

  #master(): number | undefined {
    const launcher = readPid(this.#paths.pid);
    return launcher === 0 ? undefined : childrenOf(launcher)[0];
  }

  async #start(
    binding: ProxyBinding,
    netnsPath: string,
    families: keyof typeof LISTENERS,
    args: readonly string[],
  ): Promise<void> {
    const { program } = this.#options;
    const binary = this.#installed.path();
    const { root, config, sockets, log, pid } = this.#paths;
    replaceFileSync(this.#paths.binding, JSON.stringify(binding));
    const sandbox = [netnsPath, root, config, sockets, PROXY_USER];
    const listen = [families, binding.httpPort, binding.httpsPort];
    const launcherArgs = [...sandbox, log, ...listen, binary, ...args].map(String);
    const [command, ...commandArgs] = this.#options.place([...REDIRECT, program, ...launcherArgs]);
    const child = startProcess(command, commandArgs, {
      detached: true,
      stdio: ['ignore', 'pipe', 'inherit'],
      env: TOOL_ENV,
    });
    child.unref();
    try {
      if (child.pid !== undefined) writePid(pid, child.pid);
    } catch (error) {
      child.kill();
      throw error;
    }
    await once(child, 'spawn');
    const reason = (await text(child.stdout)).trim();
    if (reason === '') return;
    await this.stop();
    throw refusal(reason);
  }
}

function refusal(reason: string): ShoalError {
  return new ShoalError('failed-precondition', reason);
}
