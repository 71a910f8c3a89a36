import { mkdirSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { VersionService } from '../../../shared/gen/containerd/version.ts';
import { replaceFileSync } from '../../../shared/io/replace-file.ts';
import { ContainerdClient, MAX_MESSAGE_BYTES } from '../../containerd/io/containerd.ts';
import { LogHelper, link } from './log-helper.ts';

export type ContainerdPaths = Readonly<{
  /** On disk: images, snapshots, records. */
  root: string;
  /** On a tmpfs, or it would speak of tasks from before a reboot: running tasks. */
  state: string;
  /** Path of the socket. */
  address: string;
}>;

const SHIM = 'containerd-shim-runc-v2';
// Each would cost memory and start-up time, needs a tool that is not there, or takes a socket that belongs to the
// machine's own containerd (nri). Names that a version does not know are no error.
const DISABLED_PLUGINS = [
  'io.containerd.grpc.v1.cri',
  'io.containerd.cri.v1.images',
  'io.containerd.cri.v1.runtime',
  'io.containerd.podsandbox.controller.v1.podsandbox',
  'io.containerd.nri.v1.nri',
  'io.containerd.internal.v1.restart',
  'io.containerd.monitor.container.v1.restart',
  'io.containerd.snapshotter.v1.aufs',
  'io.containerd.snapshotter.v1.btrfs',
  'io.containerd.snapshotter.v1.devmapper',
  'io.containerd.snapshotter.v1.zfs',
  'io.containerd.internal.v1.opt',
  'io.containerd.internal.v1.tracing',
  'io.containerd.tracing.processor.v1.otlp',
  // Restarts containers that have its label, which ours never have, and looks for them every 10 s.
  'io.containerd.internal.v1.restart',
];

/**
 * Prepares a private containerd (its folders and configuration) and says how to start it. It is to be
 * started in a session of its own, so that it and its containers outlive whoever started it.
 */
export function containerdCommand(
  paths: ContainerdPaths,
  loggerPath: string,
): {
  argv: [string, ...string[]];
  env: Record<string, string> & { PATH: string };
} {
  for (const folder of [paths.root, paths.state, dirname(paths.address)]) {
    mkdirSync(folder, { recursive: true, mode: 0o711 });
  }
  const programs = join(paths.root, 'bin');
  mkdirSync(programs, { recursive: true, mode: 0o711 });
  // See logger/as-shim.c.
  if (new LogHelper(loggerPath).servesClients) link(loggerPath, join(programs, SHIM));
  else rmSync(join(programs, SHIM), { force: true });
  const text = [
    'version = 2',
    `root = ${JSON.stringify(paths.root)}`,
    `state = ${JSON.stringify(paths.state)}`,
    `disabled_plugins = ${JSON.stringify(DISABLED_PLUGINS)}`,
    // Garbage is looked for once a second. By default that is 50 times the duration of a collection, of 0.3 ms on a
    // host with few images: up to 60 times a second, for as long as the daemon runs (1 % of a core).
    '[plugins."io.containerd.gc.v1.scheduler"]',
    '  pause_threshold = 0.0',
    '[grpc]',
    `  address = ${JSON.stringify(paths.address)}`,
    `  max_send_message_size = ${MAX_MESSAGE_BYTES}`,
    // When it starts, containerd ends each container whose shim does not answer within this time. The default of 5 s
    // is too short for a busy machine.
    '[timeouts]',
    '  "io.containerd.timeout.shim.load" = "1m"',
    '[debug]',
    '  level = "warn"',
    '',
  ].join('\n');
  // Not below `root`, because containerd must start when that disk is full.
  const config = join(paths.state, 'config.toml');
  replaceFileSync(config, text);
  return {
    argv: ['containerd', '--config', config],
    env: {
      // The shim finds runc, and containerd the shim, through PATH; Debian has runc in /usr/sbin.
      PATH: `${programs}:${process.env.PATH ?? '/usr/bin:/bin'}:/usr/local/sbin:/usr/sbin:/sbin`,
      // As its shims have it: 1.8 MiB less after an image's import, 2.8 with 50 containers.
      GOGC: process.env.GOGC ?? '40',
    },
  };
}

/** Resolves with containerd's version once it serves. Throws `unavailable` when the signal aborts first. */
export async function waitReady(address: string, signal: AbortSignal): Promise<string> {
  let last: unknown;
  while (!signal.aborted) {
    // A connection is tried first: grpc-js backs off for longer than containerd takes to start (30 ms).
    if (await accepts(address)) {
      const client = new ContainerdClient({ address, namespace: 'default' });
      try {
        const reply = await client.call(VersionService.version, {}, { deadlineMs: 1_000, signal });
        return reply.version;
      } catch (error) {
        last = error;
      } finally {
        client.close();
      }
    }
    await delay(20);
  }
  throw new ShoalError(
    'unavailable',
    `containerd at ${address} is not ready: ${last === undefined ? 'nothing listens there' : messageOf(last)}`,
    { cause: signal.reason },
  );
}

/** Whether something listens on a unix socket. */
export function accepts(address: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(address);
    socket.once('connect', () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', () => resolve(false));
  });
}
