// Runs the commands that meet an outdated copy or a cancelled drain against a daemon with fixed responses.

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { framedArchive } from '../../../shared/volumes/backup-stream.ts';
import { CLI } from '../../support/cli.ts';

const NODE = {
  ID: 'n2',
  Version: { Index: 1 },
  Spec: { Availability: 'active' },
  Description: { Hostname: 'h2' },
  Status: { State: 'ready' },
};

/**
 * Starts a daemon that returns the response for the end of a request's path, or an empty list. A function is called for each
 * request. A response with a `message` is an error.
 */
async function daemon(t: ExecutionContext, responses: Readonly<Record<string, unknown>>) {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-outdated-'));
  const removed: string[] = [];
  const urls: string[] = [];
  const server = createServer((request, response) => {
    const { pathname } = new URL(request.url ?? '', 'http://localhost');
    urls.push(request.url ?? '');
    if (pathname.endsWith('/archive'))
      return void Readable.from(framedArchive(Readable.from([Buffer.from('tar')]))).pipe(response);
    const found = Object.entries(responses).find(([path]) => pathname.endsWith(path));
    response.setHeader('Content-Type', 'application/json');
    if (request.method === 'DELETE') removed.push(pathname.slice(pathname.indexOf('/nodes/')));
    const body = found?.[1] ?? [];
    if (Object.hasOwn(body, 'message')) response.statusCode = 404;
    response.end(JSON.stringify(typeof body === 'function' ? body() : body));
  });
  const socket = join(directory, 'socket');
  await once(server.listen(socket), 'listening');
  t.teardown(async () => {
    server.close();
    await rm(directory, { recursive: true });
  });
  const env = { ...process.env, DOCKER_HOST: `unix://${socket}`, DOCKER_CONFIG: directory };
  const shoal = (line: string) =>
    promisify(execFile)(process.execPath, [CLI, ...line.split(' ')], { cwd: directory, env });
  return { shoal, directory, removed, urls };
}

test('backup create volume rejects the source of a move, unless it was renamed', async (t) => {
  const { shoal, directory } = await daemon(t, {
    '/volumes/data': { Status: { Outdated: true, MovedTo: 'h3' } },
    '/volumes/old': { Status: { Outdated: true, MovedTo: 'h3', OriginalName: 'data' } },
  });
  await t.throwsAsync(shoal('backup create volume data data.tar'), {
    message: /outdated.* node h3/,
  });
  await shoal('backup create volume old old.tar');
  t.deepEqual((await readdir(directory)).sort(), ['old.tar', 'socket']);
});

test('backup create volume pauses the containers unless a flag or the label requests a live copy', async (t) => {
  const { shoal, urls } = await daemon(t, {
    '/volumes/db': { Labels: null },
    '/volumes/files': { Labels: { 'shoal.backup': 'live' } },
  });
  const lines = ['db 1.tar', 'db 2.tar --no-pause', 'files 3.tar', 'files 4.tar --pause'];
  for (const line of lines) await shoal(`backup create volume ${line}`);
  t.deepEqual(
    urls.filter((url) => url.includes('/archive')).map((url) => url.endsWith('&pause=1')),
    [true, false, false, true],
  );
});

test('backup create volume names the node that has the volume', async (t) => {
  const row = { Name: 'data', Copy: 'current', Nodes: [{ Hostname: 'h2', Role: 'local' }] };
  const { shoal } = await daemon(t, {
    '/cluster/volumes': { Volumes: [row] },
    '/volumes/data': { message: 'no such volume' },
    '/volumes/none': { message: 'no such volume' },
  });
  await t.throwsAsync(shoal('backup create volume data a.tar'), {
    message: /on h2 \(current\).*--host/,
  });
  await t.throwsAsync(shoal('backup create volume none a.tar'), { message: /no such volume/ });
});

const copy = (Name: string, node: string, Copy: string, ReplacedBy?: string) => ({
  ID: '',
  Name,
  Driver: 'local',
  Nodes: [{ ID: `n-${node}`, Hostname: node, Role: 'local' }],
  Copy,
  UsedBytes: 1024,
  Health: 'healthy',
  Message: '',
  ReplacedBy,
});
const COPIES = [
  copy('data', 'h1', 'left behind'),
  copy('data', 'h2', 'outdated', 'data'),
  copy('data', 'h3', 'current'),
  copy('data-outdated-20270101-1200', 'h3', 'outdated', 'data'),
  copy('data-outdated-20270102-1200', 'h3', 'outdated'),
  copy('files', 'h1', 'current'),
  copy('uploads', 'h1', 'outdated', 'files'),
];

test('volume ls prints the command that removes exactly the copies that it does not list', async (t) => {
  const { shoal, removed } = await daemon(t, {
    '/cluster/volumes': { Volumes: COPIES, Warnings: [] },
  });
  const { stdout, stderr } = await shoal('volume ls');
  t.deepEqual(stdout.match(/^[a-z]\S+/gm), ['data', 'data-outdated-20270102-1200', 'files']);
  t.regex(stdout, /2KiB +h3 \(current\), h1 \(left behind\)/);
  t.regex(stderr, /3 outdated copies of 2 volumes \(3KiB\)/);
  const result = await shoal(/run "shoal (.*)"/.exec(stderr)?.[1] ?? '');
  t.deepEqual(removed, [
    '/nodes/n-h2/volumes/data',
    '/nodes/n-h3/volumes/data-outdated-20270101-1200',
    '/nodes/n-h1/volumes/uploads',
  ]);
  t.regex(result.stderr, /data-outdated-20270102-1200 on h3 was kept/);
  t.is((await shoal('volume ls --all')).stdout.match(/^[a-z]/gm)?.length, COPIES.length);
  t.is(JSON.parse((await shoal('volume ls --format json')).stdout).length, COPIES.length);
});

test('volume rm --outdated removes nothing for an unknown name, and only the copies of --node', async (t) => {
  const { shoal, removed } = await daemon(t, {
    '/cluster/volumes': { Volumes: COPIES, Warnings: [] },
    '/nodes/h2': { ...NODE, ID: 'n-h2' },
  });
  await t.throwsAsync(shoal('volume rm --outdated data typo'), { message: /no such volume: typo/ });
  await shoal('volume rm --outdated --node h2 data');
  t.deepEqual(removed, ['/nodes/n-h2/volumes/data']);
});

test('volume use warns that the source of a move lacks later changes', async (t) => {
  const { shoal } = await daemon(t, {
    '/nodes': [NODE],
    '/volumes/data/state': { Present: true, MovedTo: 'h3' },
  });
  t.regex((await shoal('volume use data h2')).stderr, /data on h2 is outdated.* moved to h3/);
});

test('node drain --wait fails if the node was made active again', async (t) => {
  const { shoal } = await daemon(t, {
    '/cluster/maintenance': { Previews: [] },
    '/nodes/h2': NODE,
    '/nodes/n2': NODE,
  });
  await t.throwsAsync(shoal('node drain h2 --wait'), { message: /drain was cancelled.*active/ });
});

test('volume move --remove-source removes each volume from the node that it came from', async (t) => {
  const record = (Volume: string, NodeID: string) => ({
    ID: Volume,
    Volume,
    NodeID,
    Services: [],
    PendingCleanups: [],
  });
  let nodeId = 'n1';
  const { shoal, removed } = await daemon(t, {
    '/nodes': [NODE],
    '/volume-locations': () => [record('data', nodeId)],
    '/volume-locations/data': () => {
      nodeId = NODE.ID;
      return [record('data', 'n1'), record('logs', 'n3')];
    },
  });
  await shoal('volume move data --to h2 --remove-source');
  t.deepEqual(removed, ['/nodes/n1/volumes/data', '/nodes/n3/volumes/logs']);
});
