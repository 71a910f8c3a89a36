// The WireGuard operations that encrypted networks and the mesh have in common.

import { generateKeyPairSync } from 'node:crypto';
import { existsSync } from 'node:fs';
import { type Clock, sleep } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { KeyPair } from '../../model/encryption.ts';
import { run } from './run.ts';

/** Creates a device in the host's namespace with the kernel module, or with `wireguard-go` as a fallback. */
export async function createDevice(device: string, log: Log): Promise<void> {
  const byKernel = await run('ip', ['link', 'add', device, 'type', 'wireguard']);
  if (byKernel.status === 0) return;
  const started = await run('wireguard-go', [device]).catch(() => undefined);
  if (started?.status !== 0) {
    const why =
      'install wireguard-tools, and wireguard-go if the kernel does not support WireGuard';
    throw new ShoalError('failed-precondition', `this host cannot encrypt networks: ${why}`);
  }
  // wireguard-go daemonizes, and it exits if its device is moved before it has initialized. Wait until it responds.
  await runOrThrow('wg', ['show', device, 'public-key']);
  log.info('the kernel does not support WireGuard, using wireguard-go to encrypt networks');
}

/**
 * Waits until the `wireguard-go` process of a deleted device has exited, which removes its control socket. The process
 * would otherwise delete a new device with the same name.
 */
export async function untilExited(device: string, clock: Clock): Promise<void> {
  const socket = `/var/run/wireguard/${device}.sock`;
  for (let polls = 0; polls < 40 && existsSync(socket); polls++) await sleep(clock, 50);
}

/** Passes a configuration to `wg` on standard input, so that its key is neither on disk nor in an argument. */
export async function configure(
  verb: 'syncconf' | 'addconf',
  device: string,
  config: string,
  netns?: string,
): Promise<void> {
  // Pipe through `cat`, because Node provides stdin as a socket, which cannot be opened as /dev/stdin.
  const args = ['-c', `cat | wg ${verb} ${device} /dev/stdin`];
  const { status } = await (netns === undefined
    ? run('sh', args, config)
    : run('nsenter', [`--net=${netns}`, 'sh', ...args], config));
  // Do not include the tool's output, which may contain a key.
  if (status !== 0) throw new ShoalError('internal', `wg ${verb} failed with status ${status}`);
}

/** Returns the command's standard output. */
export async function runOrThrow(
  command: string,
  args: readonly string[],
  input?: string,
): Promise<string> {
  const { status, stdout, stderr } = await run(command, [...args], input);
  if (status === 0) return stdout;
  throw new ShoalError('internal', `${command} ${args.join(' ')} failed: ${stderr.trim()}`);
}

export function newKey(): KeyPair {
  const { privateKey, publicKey } = generateKeyPairSync('x25519');
  const text = (part: string | undefined) =>
    Buffer.from(part ?? '', 'base64url').toString('base64');
  return {
    privateKey: text(privateKey.export({ format: 'jwk' }).d),
    publicKey: text(publicKey.export({ format: 'jwk' }).x),
  };
}
