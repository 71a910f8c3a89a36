// Runs the commands that the availability rule and the blockers can delay against a scripted daemon.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { CLI } from '../../support/cli.ts';
import { errorJson, updateStatusJson } from '../../support/status-json.ts';

/** The body of each route's response. Each request takes the next body of an `inTurn` list. An Error has the status 400. */
type Script = Readonly<Record<string, object>>;

const REASON = 'db would have 1 of 3 ready replicas: use --allow-downtime';
const PREVIEW = 'POST /cluster/maintenance';
const TASK = {
  ServiceID: 's',
  DesiredState: 'running',
  Status: { State: 'running', ContainerStatus: { ContainerID: 'c' } },
  Spec: {},
};

const previewOf = (Obstacle: string) => ({ Previews: [{ Obstacle }] });
const node = (Spec: object = {}) => ({
  ID: 'h2',
  Version: { Index: 1 },
  Spec: { Role: 'worker', Availability: 'active', ...Spec },
  Description: { Hostname: 'h2' },
  Status: { State: 'ready' },
});

async function shoal(t: ExecutionContext, command: string, script: Script) {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-overrides-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const responses: Script = {
    'GET /info': { Swarm: { NodeID: 'h1' } },
    'GET /nodes': [node()],
    'GET /nodes/h2': node(),
    'GET /cluster/maintenance': { Nodes: [] },
    'GET /cluster/volumes': { Volumes: [], Warnings: [] },
    [PREVIEW]: previewOf(''),
    ...script,
  };
  const writes: { call: string; body: Record<string, unknown> }[] = [];
  const server = createServer(async (request, response) => {
    const call = `${request.method} ${request.url?.replace(/^\/v[\d.]+|\?.*/g, '')}`;
    const body = JSON.parse((await text(request)) || '{}');
    if (/^(POST|DELETE)/.test(call) && body.Action !== 'preview') writes.push({ call, body });
    const found = responses[call] ?? [];
    const turns = 'inTurn' in found ? (found.inTurn as object[]) : [found];
    const reply = turns.length > 1 ? turns.shift() : turns[0];
    response.writeHead(reply instanceof Error ? 400 : 200, { swarm: 'active/manager' });
    response.end(JSON.stringify(reply instanceof Error ? { message: reply.message } : reply));
  });
  const socket = join(directory, 'shoal.sock');
  await once(server.listen(socket), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const args = [CLI, '--host', `unix://${socket}`, ...command.split(' ')];
  return new Promise<{ isSuccess: boolean; output: string; writes: typeof writes }>((resolve) => {
    execFile(process.execPath, args, { env: { DOCKER_CONFIG: directory } }, (error, out, err) =>
      resolve({ isSuccess: error === null, output: err + out, writes }),
    );
  });
}

for (const command of ['node drain h2', 'cluster reboot -d h2']) {
  test(`${command} warns if the tasks are not expected to fit, and proceeds`, async (t) => {
    const { output, writes } = await shoal(t, command, {
      [PREVIEW]: { Previews: [{ Obstacle: '', Warning: 'h1 would lack memory' }] },
      'GET /swarm': { Spec: {} },
    });
    t.regex(output, /h1 would lack memory/);
    t.is(writes.length, 1);
  });
}

test('cluster reboot sends only the settings that are given, including a delay of 0', async (t) => {
  const { writes } = await shoal(t, 'cluster reboot -d h2 --lb-delay 0s', {
    'GET /swarm': { Spec: {} },
  });
  t.deepEqual(writes[0]?.body.Plan, { Kind: 'reboot', Nodes: ['h2'], Force: false, LBDelayMs: 0 });
});

test('node drain --allow-downtime keeps the settings of a drain in progress', async (t) => {
  const drained = node({ Availability: 'drain', DrainUntil: 5, KeepVolumes: true });
  const { writes } = await shoal(t, 'node drain h2 --allow-downtime', { 'GET /nodes/h2': drained });
  t.deepEqual(writes[0]?.body, { ...drained.Spec, AllowDowntime: true });
});

test('node drain --wait prints once why a task stays, and waits beyond the deadline', async (t) => {
  const { isSuccess, output } = await shoal(t, 'node drain h2 --wait --deadline 0s', {
    'GET /nodes/h2': node({ Availability: 'drain' }),
    'GET /tasks': { inTurn: [[TASK], [TASK], []] },
    'GET /services': [{ Spec: { Name: 'db' }, MoveProblem: REASON }],
  });
  t.true(isSuccess);
  t.is(output, `service db cannot move yet: ${REASON}\n1 task left\nh2 is drained\n`);
});

test('node drain --wait waits for a replacement that starts, and warns about one without a node', async (t) => {
  const task = (Slot: number, NodeID: string, State: string, Err = '') => ({
    ...TASK,
    ...{ Slot, NodeID, Status: { State, ...errorJson(Err) }, CreatedAt: '2026-01-01T00:00:00Z' },
  });
  const stopped = [1, 2].map((slot) => task(slot, 'h2', 'shutdown'));
  const replacements = ['preparing', 'starting', 'running'].map((state) => [
    task(1, 'h1', state),
    task(2, '', 'pending', 'no suitable node'),
  ]);
  const inTurn = [stopped, stopped, ...replacements, []];
  const { isSuccess, output } = await shoal(t, 'node drain h2 --wait', {
    'GET /nodes/h2': node({ Availability: 'drain' }),
    'GET /tasks': { inTurn },
    'GET /services': [{ ID: 's', Spec: { Name: 'db' } }],
  });
  t.deepEqual([isSuccess, inTurn.length], [true, 1], output);
  t.regex(output, /shoal: task db.2 is pending: no suitable node\nh2 is drained\n$/);
});

test('node rm --force does not touch a running node that has a blocker', async (t) => {
  const { isSuccess, output, writes } = await shoal(t, 'node rm h2 --force --deadline 0s', {
    [PREVIEW]: previewOf('a backup is running'),
  });
  t.deepEqual([isSuccess, writes], [false, []]);
  t.regex(output, /cannot remove h2 yet: a backup is running/);
});

test('node rm waits for a blocker that appears during the drain', async (t) => {
  const { output, writes } = await shoal(t, 'node rm h2 --force', {
    'GET /nodes/h2': node({ Availability: 'drain' }),
    [PREVIEW]: { inTurn: ['', '', '', 'a backup is running', ''].map(previewOf) },
  });
  t.regex(output, /draining h2\nwaiting: a backup is running\nh2 was removed/);
  t.is(writes.at(-1)?.call, 'DELETE /nodes/h2');
});

test('node rm --force does not abandon a volume that only waits for replicas', async (t) => {
  const Reason = { Code: 'availability-rule', Fields: { text: REASON } };
  const Move = { Phase: 'copying', Problem: REASON, Reason, CopiedBytes: 0 };
  const { output, writes } = await shoal(t, 'node rm h2 --force --deadline 0s', {
    'GET /nodes/h2': node({ Availability: 'drain' }),
    'GET /cluster/volume-locations': [{ ID: 'v', Volume: 'data', Move, PendingCleanups: [] }],
  });
  t.regex(output, /cannot remove h2, because volume data cannot move yet: db would have/);
  t.is(writes.at(-1)?.call, 'POST /nodes/h2/update');
});

test('service update does not succeed while the update waits for replicas', async (t) => {
  const service = (Message: string, State = 'updating') => ({
    ID: 'db',
    Version: { Index: 1 },
    Spec: { Name: 'db', Mode: { Replicated: { Replicas: 3 } }, TaskTemplate: {} },
    ServiceStatus: { RunningTasks: 3, DesiredTasks: 3 },
    UpdateStatus: updateStatusJson(State, Message),
  });
  const inTurn = [REASON, REASON, 'update in progress'].map((message) => [service(message)]);
  inTurn.push([service('update completed', 'completed')]);
  const { isSuccess, output } = await shoal(t, 'service update db --image postgres:17', {
    'GET /services/db': service(''),
    'GET /services': { inTurn },
    'GET /containers/c/written-files': { Directories: [], Volumes: [], Complete: true },
    'GET /tasks': [1, 2, 3].map((Slot) => ({ ...TASK, ID: `t${Slot}`, Slot, ServiceID: 'db' })),
  });
  t.deepEqual([isSuccess, inTurn.length], [true, 1], output);
  t.is(output, `db: ${REASON}\ndb updated to postgres:17\n`);
});

test('backup now prints the node that delays the backup', async (t) => {
  const backup = (Requests: number, Run?: object) => ({ Status: { Requests, Error: '', Run } });
  const { isSuccess, output } = await shoal(t, 'backup now', {
    'POST /cluster/backup-schedule/run': { Requests: 1 },
    'GET /cluster/backup-schedule': {
      inTurn: [backup(0), backup(0, { AwaitedNode: 'h2' }), backup(1)],
    },
  });
  t.true(isSuccess, output);
  t.regex(output, /^waiting for the reboot or upgrade of h2/);
});
