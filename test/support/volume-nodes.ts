// Two nodes in one process that copy volumes with the real routes, file tool and leader's client, over mutual TLS.

import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Duplex, Readable, type Transform } from 'node:stream';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import type { Call } from '../../agent/api/http/http.ts';
import { type VolumeCopyDeps, volumeCopyRoutes } from '../../agent/api/volumes/copy-routes.ts';
import { VolumeSender } from '../../agent/api/volumes/io/volume-sender.ts';
import type { Container, ContainerState } from '../../agent/containers/runtime/types.ts';
import type { WatchLimits } from '../../agent/containers/volume/io/directory-watches.ts';
import { LocalVolumes } from '../../agent/containers/volume/io/local-volumes.ts';
import { kernelMounter } from '../../agent/containers/volume/io/mounter.ts';
import { UnwrittenVolumes } from '../../agent/containers/volume/io/unwritten-volumes.ts';
import { VolumeCopies } from '../../agent/containers/volume/io/volume-copies.ts';
import { FileTool } from '../../agent/host/file-tool/io/file-tool.ts';
import { PeerServer } from '../../agent/image/peers/io/peer-server.ts';
import { openVolumeCopier } from '../../manager/operations/local-volumes/io/volume-copier.ts';
import type { ReadView } from '../../manager/store/types.ts';
import type { Clock } from '../../shared/clock.ts';
import { systemClock, systemRandom } from '../../shared/io/system.ts';
import { silentLog } from '../../shared/log.ts';
import { IdentityHolder, type TlsIdentity } from '../../shared/pki/identity.ts';
import { createRootCa } from '../../shared/pki/io/x509.ts';
import { connectToNode } from '../../shared/rpc/io/node-connection.ts';
import { VOLUME_COPY_PROTOCOL } from '../../shared/volumes/copy-protocol.ts';
import type { NodeGet } from '../../shared/volumes/node-report.ts';
import { sanitized } from './c-programs.ts';
import { containerConfig } from './container-config.ts';
import { issueIdentity } from './identity.ts';
import { nodeFixture } from './objects.ts';
import { partialFake } from './partial-fake.ts';

const run = promisify(execFile);
const toolPath = sanitized('shoal-files');
export const ROOT_CA = createRootCa();
const IDENTITIES = {
  a: issueIdentity(ROOT_CA, 'a', 'worker'),
  b: issueIdentity(ROOT_CA, 'b', 'worker'),
};

type Options = Readonly<{
  clock?: Clock;
  settleMs?: number;
  fetchImage?: VolumeCopyDeps['fetchImage'];
  sourceParent?: string;
  destinationParent?: string;
}>;

export type VolumeNode = Awaited<ReturnType<typeof volumeNode>>;

export async function volumeNode(t: ExecutionContext, options: Options = {}, parent = tmpdir()) {
  const { clock = systemClock, settleMs = 0 } = options;
  const directory = await mkdtemp(join(parent, 'shoal-copies-'));
  t.teardown(() => run('rm', ['-rf', directory]).then(() => undefined));
  const mounter = kernelMounter(join(directory, '.mounts'));
  const shared = { clock, random: systemRandom, log: silentLog };
  const volumes = new LocalVolumes(directory, { ...shared, mounter });
  const tool = new FileTool(await toolPath);
  const containers: Container[] = [];
  const space = { freeBytes: 1_000, keptBytes: 0, keptInodes: 0 };
  const writeRecords = `${directory}.json`;
  t.teardown(() => rm(writeRecords, { force: true }));
  /** Returns the checker of a restarted daemon. */
  const newUnwritten = (watchLimits?: WatchLimits) =>
    new UnwrittenVolumes({
      ...shared,
      file: writeRecords,
      volumes,
      containers: async () => containers,
      watchLimits,
    });
  const unwritten = newUnwritten();
  const claimed = new Set<string>();
  const copies = new VolumeCopies({
    ...shared,
    directory,
    volumes,
    tool,
    containers: async () => structuredClone(containers),
    space: () => space,
    isUnwritten: (volume) => unwritten.isUnwritten(volume),
    isClaimed: (name) => claimed.has(name),
  });
  const sender = new VolumeSender({ ...shared, volumes, copies, tool, settleMs });
  return {
    directory,
    volumes,
    tool,
    containers,
    space,
    copies,
    sender,
    clock,
    unwritten,
    newUnwritten,
    claimed,
  };
}

/** Returns nodes `a` and `b`, and a function that runs one pass of the volume `data` from `a` to `b`. */
export async function volumeNodes(t: ExecutionContext, options: Options = {}) {
  const [a, b] = await Promise.all([
    volumeNode(t, options, options.sourceParent),
    volumeNode(t, options, options.destinationParent),
  ]);
  /** `filter` changes what the destination receives, and `identity` is the certificate with which it connects. */
  const link: { filter?: (() => Transform) | undefined; identity: TlsIdentity } = {
    identity: IDENTITIES.b,
  };
  const server = new PeerServer({
    identity: new IdentityHolder(IDENTITIES.a),
    images: partialFake({}),
    desk: partialFake({}),
    signatures: async () => [],
    finder: () => undefined,
    isManager: () => false,
    nodes: { protocol: VOLUME_COPY_PROTOCOL, accept: (socket, id) => a.sender.accept(socket, id) },
    clock: systemClock,
    log: silentLog,
  });
  await server.listen('127.0.0.1', 0);
  t.teardown(() => server.close());
  const dial: VolumeCopyDeps['connect'] = async (node, signal) => {
    const source = { ...node, address: `127.0.0.1:${server.port}` };
    const socket = await connectToNode(
      new IdentityHolder(link.identity),
      source,
      signal,
      VOLUME_COPY_PROTOCOL,
    );
    const filter = link.filter?.();
    if (filter === undefined) return socket;
    const joined = Duplex.from({ readable: socket.pipe(filter), writable: socket });
    return joined.on('error', () => socket.destroy());
  };
  const { fetchImage = async () => undefined } = options;
  const getFromNode: NodeGet = async ({ nodeId }, target, signal, method) => {
    const { pathname, searchParams: query } = new URL(target, 'http://shoal');
    const routes = new Map(
      volumeCopyRoutes({ ...(nodeId === 'a' ? a : b), connect: dial, fetchImage }),
    );
    const reply = await routes.get(`${method} ${pathname}`)?.(partialFake<Call>({ query, signal }));
    if (reply?.kind === 'stream') return reply;
    const body = reply?.kind === 'json' ? JSON.stringify(reply.body) : '';
    return { status: reply === undefined ? 404 : 200, chunks: Readable.from([body]) };
  };
  const store = { get: (_kind: string, id: string) => nodeFixture({ id }) } as Pick<
    ReadView,
    'get'
  >;
  const copier = openVolumeCopier({ store, getFromNode });
  /** Returns the number of bytes of file content that were transferred. */
  const pass = async (isFinal: boolean, signal = new AbortController().signal) => {
    let total = 0;
    const onProgress = (bytes: number) => {
      total = bytes;
    };
    await copier.copy(
      { volume: 'data', fromNodeId: 'a', toNodeId: 'b', copyId: 'c2', isFinal },
      onProgress,
      signal,
    );
    return total;
  };
  const { mountpoint: from } = await a.volumes.ensure('data', { labels: { app: 'db' } });
  const stage = join(b.directory, '.staged/data@c2');
  return { a, b, link, copier, pass, from, stage, to: join(stage, 'volume/_data') };
}

/** Returns a container called `user` that mounts the volume `data`. */
export function volumeUser(status: ContainerState['status'], startedAtMs = 1): Container {
  const mount = {
    type: 'volume',
    name: 'data',
    source: '',
    target: '/data',
    readOnly: false,
    driver: 'local',
  } as const;
  return {
    config: containerConfig('true', { name: 'user', mounts: [mount] }),
    state: {
      status,
      startedAtMs,
      pid: 0,
      exitCode: 0,
      oomKilled: false,
      finishedAtMs: 0,
      error: '',
    },
  };
}

/** Describes a tree with GNU tar: names, types, hard links, owners, modes, times, attributes and content. */
export async function treeOf(directory: string): Promise<string> {
  const script = `set -o pipefail
    archive() { tar -c --sort=name --numeric-owner --format=posix --xattrs --xattrs-include='*' \
      --pax-option=exthdr.name=x,exthdr.mtime=0,delete=atime,delete=ctime "$@" .; }
    archive | tar -tvv --full-time --xattrs --xattrs-include='*' | grep -v '^  x:'
    archive --no-xattrs | sha256sum
    archive | LC_ALL=C sed -n '/SCHILY.xattr/p' | sort | sha256sum`;
  return (await run('bash', ['-c', script], { cwd: directory, maxBuffer: 1 << 26 })).stdout;
}

/** Compiles `file-edits.c` into a directory, and returns the program's path. */
export async function fileEditor(directory: string): Promise<string> {
  const program = join(directory, '.file-edits');
  await run('cc', ['-o', program, join(import.meta.dirname, 'file-edits.c')]);
  return program;
}
