// The servers of servers.sh, and their client.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterJson, NodeJson } from '../../shared/docker/api/swarm.ts';
import { until } from '../support/until.ts';

export type Server = `s${number}`;

/** Calls the Engine API on a server. */
export const CURL = 'curl -sS --fail-with-body --unix-socket /run/shoal/shoal.sock';

const ROOT = join(import.meta.dirname, '../..');
const SCRIPT = join(ROOT, 'test/vm/servers.sh');
/** Without KVM, the upgrade of five servers and its load take more than an hour. */
const COMMAND_TIMEOUT_MS = 3 * 3_600_000;
const WAIT_TIMEOUT_MS = 900_000;
const POLL_PAUSE_MS = 2_000;
/** Without KVM, a busy server delays its heartbeats by much more than the default period. */
const HEARTBEAT_NS = 30e9;

export type Process = Readonly<{
  /** Returns the standard output and standard error so far. */
  output(): string;
  /** Resolves to the exit code, or to null if a signal terminated the process. */
  exited: Promise<number | null>;
  /** Sends SIGINT to the process group, like Ctrl-C. */
  interrupt(): void;
}>;

export const addressOf = (server: Server) => `203.0.113.${server.slice(1)}`;

/** Starts a program in the checkout. With VM_VERBOSE set, its output is also printed. */
function start(program: string, args: readonly string[]): Process {
  const child = spawn(program, args, {
    cwd: ROOT,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
    timeout: COMMAND_TIMEOUT_MS,
  });
  // The process has its own process group, so it would outlive an interrupted scenario.
  const terminate = () => child.kill();
  process.once('exit', terminate);
  child.once('close', () => process.off('exit', terminate));
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text;
      if (process.env.VM_VERBOSE) process.stderr.write(text);
    });
  }
  return {
    output: () => output.trim(),
    exited: once(child, 'close').then(([code]) => code),
    interrupt() {
      if (child.exitCode === null && child.signalCode === null)
        process.kill(-Number(child.pid), 'SIGINT');
    },
  };
}

/** Returns the output of a process, and throws it if the process fails. */
export async function succeeded({ exited, output }: Process): Promise<string> {
  const code = await exited;
  if (code !== 0) throw new Error(`exit code ${code}: ${output()}`);
  return output();
}

/** Runs a program in the checkout, and returns its output. */
export const run = (program: string, ...args: string[]) => succeeded(start(program, args));
/** Runs a command of servers.sh. */
export const servers = (...args: string[]) => run(SCRIPT, ...args);
/** Runs a shell script on a server as root. */
export const on = (server: Server, script: string) => servers('exec', server, script);
/** Starts a program on the servers' network. */
export const startClient = (...args: string[]) => start(SCRIPT, ['client', ...args]);
export const startShoal = (...args: string[]) => startClient('shoal', ...args);
export const shoal = (...args: string[]) => succeeded(startShoal(...args));

/** Returns the response of a server's Engine API. A `body` is sent with POST. */
export async function api<T>(server: Server, path: string, body?: unknown): Promise<T> {
  const encoded = Buffer.from(JSON.stringify(body ?? null)).toString('base64');
  const curl = `${CURL} 'http://shoal${path}'`;
  const script = body === undefined ? curl : `echo ${encoded} | base64 -d | ${curl} --json @-`;
  return JSON.parse((await on(server, script)) || '{}');
}

export const nodes = () => api<NodeJson[]>('s1', '/nodes');

export async function slowHeartbeats(): Promise<unknown> {
  const { Spec, Version } = await api<ClusterJson & Pick<NodeJson, 'Version'>>('s1', '/swarm');
  const slower = { ...Spec, Dispatcher: { HeartbeatPeriod: HEARTBEAT_NS } };
  return api('s1', `/swarm/update?version=${Version.Index}`, slower);
}

/** Runs a shell script on a server as root, with a local file as its standard input. */
export function withInput(server: Server, script: string, file: string): Promise<string> {
  return servers(
    'client',
    'sh',
    '-c',
    'ssh "$0" "$1" <"$2"',
    `root@${addressOf(server)}`,
    script,
    file,
  );
}

/** Like until(), but waits longer and polls less often, because emulated servers are slow. */
export function waitFor<T>(what: string, ask: () => Promise<T | undefined | false>): Promise<T> {
  return until(what, () => sleep(POLL_PAUSE_MS).then(ask), WAIT_TIMEOUT_MS);
}

/** Waits until a process has printed `pattern`, and throws if it exits first. */
export async function printed({ exited, output }: Process, pattern: RegExp): Promise<void> {
  let hasExited = false;
  void exited.then(() => {
    hasExited = true;
  });
  await waitFor(`the output ${pattern}`, async () => hasExited || pattern.test(output()));
  if (!pattern.test(output())) throw new Error(`exited without printing ${pattern}: ${output()}`);
}

/** Returns the end of each server's logs. */
export async function diagnostics(all: readonly Server[]): Promise<string> {
  const script =
    'tail -n 5 /var/log/dpkg.log 2>/dev/null; journalctl -b -u shoald -u shoal-upgrade -n 40 --no-pager -o cat';
  const logs = all.map(async (one) => `== ${one}\n${await on(one, script).catch(String)}`);
  return (await Promise.all(logs)).join('\n');
}
