import { mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import { VersionService } from '../../../../../shared/gen/containerd/version.ts';
import { replaceFileSync } from '../../../../../shared/io/replace-file.ts';
import { acceptsConnections } from '../../../../../shared/io/unix-socket.ts';
import { ContainerdClient, MAX_MESSAGE_BYTES } from '../../../../host/containerd/io/containerd.ts';
import { installedProgram, installWrapper, SHIM } from './wrappers.ts';

export type ContainerdPaths = Readonly<{
  /** On-disk directory for images, snapshots and records. */
  root: string;
  /** Directory for running tasks. It must be on a tmpfs, or containerd would report tasks from before a reboot. */
  state: string;
  /** Path of the socket. */
  address: string;
}>;

// Each of these plugins costs memory and startup time, needs a missing tool, or takes a socket that belongs to the
// host's own containerd (nri). containerd ignores unknown names.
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
  // This plugin polls every 10 s for containers with its restart label, which Shoal never sets.
  'io.containerd.internal.v1.restart',
];

/**
 * Creates the directories and configuration of a private containerd and returns the command that starts it. Run the
 * command in its own session, so that containerd and its containers outlive the caller.
 */
export function containerdCommand(
  paths: ContainerdPaths,
  loggerPath: string,
  searchPath = process.env.PATH ?? '/usr/bin:/bin',
): {
  argv: [string, ...string[]];
  env: Record<string, string> & { PATH: string };
} {
  for (const directory of [paths.root, paths.state, dirname(paths.address)]) {
    mkdirSync(directory, { recursive: true, mode: 0o711 });
  }
  const programs = join(paths.root, 'bin');
  // containerd finds the shim through PATH, and the shim finds runc the same way. Debian installs runc in /usr/sbin.
  const hostPath = `${searchPath}:/usr/local/sbin:/usr/sbin:/sbin`;
  installWrapper(SHIM, installedProgram(SHIM, hostPath), programs, loggerPath);
  const text = [
    'version = 2',
    `root = ${JSON.stringify(paths.root)}`,
    `state = ${JSON.stringify(paths.state)}`,
    `disabled_plugins = ${JSON.stringify(DISABLED_PLUGINS)}`,
    // Run containerd's garbage collection once a second. By default, containerd waits 50 times as long as the last
    // collection took. On a host with few images, a collection takes 0.3 ms, so it would run up to 60 times per second
    // and constantly use 1% of a core.
    '[plugins."io.containerd.gc.v1.scheduler"]',
    '  pause_threshold = 0.0',
    '[grpc]',
    `  address = ${JSON.stringify(paths.address)}`,
    `  max_send_message_size = ${MAX_MESSAGE_BYTES}`,
    // On startup, containerd kills every container whose shim does not respond within this time. The default of 5 s is
    // too short for a busy host.
    '[timeouts]',
    '  "io.containerd.timeout.shim.load" = "1m"',
    '[debug]',
    '  level = "warn"',
    '',
  ].join('\n');
  // Write the configuration to the state directory on tmpfs. containerd must be able to start when the disk of its root
  // directory is full.
  const config = join(paths.state, 'config.toml');
  replaceFileSync(config, text);
  return {
    argv: ['containerd', '--config', config],
    env: {
      PATH: `${programs}:${hostPath}`,
      // Run Go's garbage collector as often as the shims do. This reduces containerd's memory by 1.8 MiB after an image
      // import, and by 2.8 MiB with 50 containers.
      GOGC: process.env.GOGC ?? '40',
    },
  };
}

/** Waits until containerd serves requests and returns its version. Throws `unavailable` if `signal` aborts first. */
export async function waitReady(address: string, signal: AbortSignal): Promise<string> {
  let last: unknown;
  while (!signal.aborted) {
    // Probe the socket first, because grpc-js backs off for longer than the 30 ms that containerd takes to start.
    if (await acceptsConnections(address)) {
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
    `containerd at ${address} is not ready: ${last === undefined ? 'no process is listening on the socket' : messageOf(last)}`,
    { cause: signal.reason },
  );
}
