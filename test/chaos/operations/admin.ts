import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../../shared/errors.ts';
import type { Output } from '../../e2e/support/cluster.ts';
import { clientEnvironment } from '../../support/docker-clients.ts';
import { type OperatedHosts, ROOT } from './hosts.ts';
import type { Journal } from './journal.ts';

export const PASSPHRASE = 'chaos';
/** A command that takes longer is hung. Every command has shorter timeouts of its own. */
const COMMAND_LIMIT_MS = 15 * 60_000;
/** Time allowed for something that must succeed between the faults. */
const PATIENCE_MS = 5 * 60_000;
const REQUEST_LIMIT_MS = 5_000;
const RETRY_MS = 1_500;
const USAGE_ERROR = 2;
const CRASH = /\b(Type|Reference|Range|Syntax)Error\b|^panic: /m;

/** A command has failed with an error message, which any command is allowed to do while hosts fail. */
export class Refusal extends Error {}

/** The operator's access to the cluster. Changes use the `shoal` and `docker` clients, and checks read the API. */
export class Admin {
  readonly #hosts: OperatedHosts;
  readonly #journal: Journal;
  readonly #signal: AbortSignal;
  readonly #directory: string;
  readonly #env: NodeJS.ProcessEnv;
  #preferred = 0;

  /** `directory` is the working and home directory of the clients. */
  constructor(hosts: OperatedHosts, journal: Journal, directory: string, signal: AbortSignal) {
    this.#hosts = hosts;
    this.#journal = journal;
    this.#signal = signal;
    this.#directory = directory;
    this.#env = {
      ...clientEnvironment('current', `${directory}/docker`),
      HOME: directory,
      SHOAL_PASSPHRASE: PASSPHRASE,
    };
  }

  /** Runs the `shoal` client. `command` is split on spaces. Throws a `Refusal` if it fails. */
  async shoal(command: string, host?: string): Promise<string> {
    return stdoutOf(await this.run('shoal', command, host));
  }

  /** Like `shoal`, but for the `docker` client. */
  async docker(command: string, host?: string): Promise<string> {
    return stdoutOf(await this.run('docker', command, host));
  }

  /** Runs a client against `host`, or else against a manager that responds. Throws if the client hangs or crashes. */
  async run(client: 'shoal' | 'docker', command: string, host?: string): Promise<Output> {
    const target = host ?? (await this.manager());
    const file = client === 'shoal' ? `${ROOT}/deploy/shoal` : 'docker';
    const args = ['-H', `unix://${this.#hosts.host(target).socket}`, ...command.split(' ')];
    const options = {
      cwd: this.#directory,
      env: this.#env,
      signal: this.#signal,
      timeout: COMMAND_LIMIT_MS,
      killSignal: 'SIGKILL',
      maxBuffer: 1 << 26,
    } as const;
    const line = `${client} ${command}`;
    this.#journal.record({ started: line, host: target });
    const { code, stdout, stderr } = await new Promise<Omit<Output, 'code'> & { code: unknown }>(
      (resolve) => {
        execFile(file, args, options, (error, stdout, stderr) =>
          resolve({ code: error === null ? 0 : (error.code ?? error.signal), stdout, stderr }),
        ).stdin?.end();
      },
    );
    const output = { stdout: stdout.slice(-2_000), stderr: stderr.slice(-4_000) };
    this.#journal.record({ finished: line, host: target, code, ...output });
    if (typeof code !== 'number') throw new Error(`"${line}" did not finish (${code}): ${stderr}`);
    if (CRASH.test(stderr)) throw new Error(`"${line}" crashed: ${stderr}`);
    if (client === 'shoal' && code === USAGE_ERROR)
      throw new Error(`"${line}" is invalid: ${stderr}`);
    return { code, stdout, stderr };
  }

  /** Returns a host whose manager responds, other than `except`. */
  manager(except?: string): Promise<string> {
    return this.patiently('a manager', () => {
      const others = this.#hosts.hosts.filter((host) => host !== except);
      return Promise.any(others.map((host) => this.getFrom(host, '/nodes').then(() => host)));
    });
  }

  /** Reads from one host, once. */
  async getFrom<T>(host: string, path: string): Promise<T> {
    const reply = await this.#hosts.ask(host, 'GET', path, undefined, REQUEST_LIMIT_MS);
    if (reply.kind !== 'answer') throw new Error(`GET ${path} on ${host}: ${reply.why}`);
    if (reply.status !== 200) throw new Error(`GET ${path} on ${host}: ${reply.text}`);
    return JSON.parse(reply.text) as T;
  }

  /** Reads from the host that responded last. After an error, the next call uses another host. */
  async getOnce<T>(path: string): Promise<T> {
    const { hosts } = this.#hosts;
    const index = this.#preferred;
    try {
      return await this.getFrom<T>(hosts[index] ?? '', path);
    } catch (error) {
      if (this.#preferred === index) this.#preferred = (index + 1) % hosts.length;
      throw error;
    }
  }

  /** Reads from any manager, and waits for one if necessary. */
  get<T>(path: string): Promise<T> {
    return this.patiently(path, () => this.getOnce<T>(path));
  }

  /** Repeats `attempt` until it succeeds. The error after the last attempt is not a `Refusal`, so it fails the run. */
  async patiently<T>(what: string, attempt: () => Promise<T>, limitMs = PATIENCE_MS): Promise<T> {
    for (const endMs = Date.now() + limitMs; ; await this.pause(RETRY_MS)) {
      try {
        return await attempt();
      } catch (error) {
        if (Date.now() < endMs) continue;
        throw new Error(`waited ${limitMs / 1_000} s for ${what}: ${messageOf(error)}`, {
          cause: error,
        });
      }
    }
  }

  pause(ms: number): Promise<void> {
    return sleep(ms, undefined, { signal: this.#signal });
  }
}

/** Returns the standard output of a successful command. Throws a `Refusal` with the end of the error output otherwise. */
export function stdoutOf({ code, stdout, stderr }: Output): string {
  if (code === 0) return stdout.trim();
  throw new Refusal(stderr.trim().split('\n').slice(-3).join(' | '));
}
