import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { findMarker, type Greeting } from '../relay-protocol.ts';
import type { Address } from './address.ts';
import { NoDaemonError } from './connection.ts';
import { sshArguments } from './ssh.ts';
import { sharedSocketOf, sharingOptions, withoutSharingNotice } from './ssh-sharing.ts';

export type SshAddress = Extract<Address, { kind: 'ssh' }>;

/** A running `ssh` whose standard output is positioned after the relay's marker. */
export type RelayProcess = Readonly<{ ssh: ChildProcessWithoutNullStreams; greeting: Greeting }>;

const SSH_MISSING = 125;
/**
 * A terminal sends Ctrl-C to ssh too, but many commands still need the connection to clean up or to forward the signal.
 * ssh keeps ignoring the signals that were ignored at its start. A separate session would lose the terminal for prompts.
 */
const IGNORE_SIGNALS = `trap '' INT QUIT HUP; command -v ssh >/dev/null || exit ${SSH_MISSING}; exec ssh "$@"`;
const EXIT_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
const MAX_PROFILE_BYTES = 1 << 20;
/** Time for the last error output of ssh to arrive. A proxy command can keep that pipe open after ssh has exited. */
const LAST_OUTPUT_MS = 200;

/** Leaves a completion enough time to try the next manager. */
const UNATTENDED_CONNECT_SECONDS = 2;

/** Time for a shared connection to start the relay. */
const REUSE_MS = 2_500;
/** ssh would log in if the shared connection is gone, which could need a prompt. */
const NO_LOGIN = ['-o', 'ProxyCommand=false'];

const NO_CLIENT = 'the "ssh" command is not installed: install an OpenSSH client';
/** The causes of a failure, by the exit code of ssh. For other codes, ssh or the relay has printed the cause. */
const REASONS: Readonly<Record<number, string>> = {
  0: 'the server did not run "shoal relay": check for a forced command in its SSH configuration',
  2: 'Shoal on the server is too old for ssh:// addresses: upgrade it, or run the command on the server',
  [SSH_MISSING]: NO_CLIENT,
  127: 'Shoal is not installed on the server, or "shoal" is not in the PATH of SSH commands',
  255: 'ssh failed',
};

/**
 * Starts the relay on a server and waits until it is ready. The messages of ssh and of the server appear on standard
 * error, because they can ask the user to act. With `isUnattended`, ssh fails instead of prompting. Throws NoDaemonError.
 */
export async function startRelay(
  url: string,
  { target, socket }: SshAddress,
  connectTimeoutSeconds?: number,
  isUnattended = false,
): Promise<RelayProcess> {
  const command = socket === undefined ? 'shoal relay' : `shoal relay ${socket}`;
  const args = isUnattended
    ? ['-o', 'BatchMode=yes', ...sshArguments(target, command, UNATTENDED_CONNECT_SECONDS)]
    : sshArguments(target, command, connectTimeoutSeconds);
  const shared = await sharedSocketOf(sshArguments(target, 'true'));
  if (shared === undefined) return runRelay(url, args, isUnattended);
  const reuse = () =>
    runRelay(url, ['-o', `ControlPath=${shared}`, ...NO_LOGIN, ...args], true, REUSE_MS).catch(
      () => undefined,
    );
  if (existsSync(shared)) {
    // The server can have lost power, or the user can have joined a group since the login. A new login decides.
    const relay = await reuse();
    if (relay !== undefined) return relay;
    await rm(shared, { force: true });
  }
  const login = await runRelay(url, [...sharingOptions(shared), ...args], isUnattended);
  // An ssh that shares its connection no longer ignores Ctrl-C, so the relay needs one that is detached from the terminal.
  const detached = isUnattended ? undefined : await reuse();
  if (detached !== undefined) discard(login.ssh);
  return detached ?? login;
}

function discard(ssh: ChildProcessWithoutNullStreams): void {
  ssh.kill();
  for (const pipe of [ssh.stdin, ssh.stdout, ssh.stderr]) pipe.destroy();
}

async function runRelay(
  url: string,
  args: readonly string[],
  isUnattended: boolean,
  withinMs?: number,
): Promise<RelayProcess> {
  // The ssh of a jump host does not inherit BatchMode, so it gets neither a terminal nor a password dialog.
  const options = isUnattended
    ? { detached: true, env: { ...process.env, SSH_ASKPASS_REQUIRE: 'never' } }
    : {};
  const ssh =
    process.platform === 'win32'
      ? spawn('ssh', args)
      : spawn('/bin/sh', ['-c', IGNORE_SIGNALS, 'ssh', ...args], options);
  ssh.stderr.on('data', (chunk: Buffer) => {
    if (!isUnattended) process.stderr.write(withoutSharingNotice(chunk));
  });
  ssh.stdin.on('error', () => undefined); // A failure is reported when ssh's output ends.
  // Later, ssh exits at the end of its input. At a prompt it does not read that input, and would outlive this process.
  const stop = () => ssh.kill();
  const interrupt = (signal: NodeJS.Signals) => {
    stop();
    if (process.listenerCount(signal) === 0) process.kill(process.pid, signal);
  };
  const timer = withinMs === undefined ? undefined : setTimeout(stop, withinMs);
  process.once('exit', stop);
  for (const signal of EXIT_SIGNALS) process.prependOnceListener(signal, interrupt);
  try {
    return { ssh, greeting: await readMarker(ssh, url) };
  } catch (error) {
    discard(ssh);
    throw error;
  } finally {
    clearTimeout(timer);
    process.off('exit', stop);
    for (const signal of EXIT_SIGNALS) process.off(signal, interrupt);
  }
}

function readMarker(ssh: ChildProcessWithoutNullStreams, url: string): Promise<Greeting> {
  return new Promise((resolve, reject) => {
    const fail = (reason: string) =>
      reject(new NoDaemonError(`cannot connect to the daemon at ${url}: ${reason}`));
    const exited = () =>
      fail(
        ssh.signalCode
          ? 'ssh was terminated'
          : (REASONS[ssh.exitCode ?? 1] ?? 'the relay on the server failed'),
      );
    let output = '';
    const read = (chunk: Buffer) => {
      // The marker can arrive after the deadline has ended ssh.
      if (ssh.killed) return;
      output += chunk.toString('latin1');
      const marker = findMarker(output);
      if (marker === undefined) {
        if (output.length > MAX_PROFILE_BYTES)
          fail("the server's shell profile prints too much output");
        return;
      }
      ssh.stdout.off('data', read).pause().unshift(output.slice(marker.end), 'latin1');
      resolve(marker.greeting);
    };
    ssh.stdout.on('data', read);
    ssh.on('error', (error: NodeJS.ErrnoException) =>
      fail(error.code === 'ENOENT' ? NO_CLIENT : error.message),
    );
    ssh.once('exit', () => setTimeout(exited, LAST_OUTPUT_MS).unref());
    ssh.once('close', exited);
  });
}
