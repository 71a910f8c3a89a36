// Runs the steps of `node replace` against a model of the managers, in which something changes between two steps.
import test, { type ExecutionContext } from 'ava';
import type { Engine } from '../../../cli/engine/io/engine.ts';
import { parseSshTarget } from '../../../cli/engine/io/ssh.ts';
import { type ReplaceOptions, replaceServer } from '../../../cli/provision/io/replace-server.ts';

const AT_MS = Date.parse('2026-01-05T03:00:00Z');
const BACKUP = 'shoal-volume-c-data@h2.h2-20260105T030000Z.backup';
const SERIES = {
  NodeKey: 'h2',
  DataKey: '',
  OtherNodeKeys: [],
  OtherDataKeys: [],
  LeftNodeKeys: [],
  Abandoned: [],
};

const nodeOf = (ID: string, Role: string, State = 'ready') => ({
  ID,
  Version: { Index: 1 },
  Spec: { Role, Availability: 'active', Labels: {} as Record<string, string> },
  Description: { Hostname: ID },
  Status: { State },
});

/** The manager h1, and the lost worker h2 with the volume of the service db. */
class Cluster {
  readonly url = 'unix:///h1';
  readonly old = nodeOf('h2', 'worker', 'down');
  nodes = [nodeOf('h1', 'manager'), this.old];
  /** The node in the record of the volume. */
  holder = 'h2';
  backups: string[] | Error = [BACKUP];
  /** The nodes with data that the service has continued without. */
  leftOn: string[] = [];
  constraints: string[] = [];
  doubts: string[] = [];
  hasPartitionPolicy = false;
  /** The health of a replicated volume at each further request. It has a copy on h2 until that node is drained. */
  replicated: string[] = [];
  readonly changes: string[] = [];
  onChange: (change: string) => void = () => undefined;
  readonly #replacements: object[] = [];

  cancelOn = () => undefined;

  withAddress(address: string) {
    const own: Record<string, unknown> = { '/info': { Swarm: { NodeID: 'h2' } } };
    return address === this.url ? this : { get: async (path: string) => own[path] ?? [] };
  }

  async get(request: string): Promise<unknown> {
    const { pathname, searchParams } = new URL(request, 'http://h1');
    const [, table, id] = pathname.split('/');
    if (table === 'nodes')
      return structuredClone(
        id ? this.#withStatus(id) : this.nodes.map(({ ID }) => this.#withStatus(ID)),
      );
    if (pathname === '/cluster/backups') {
      if (this.backups instanceof Error) throw this.backups;
      return this.backups.map((Name) => ({ Name }));
    }
    // The task of a partition policy stays on the old node until that is removed.
    const isKept = this.hasPartitionPolicy && this.nodes.includes(this.old);
    const task = { ServiceID: 'db', DesiredState: 'running', Spec: {}, Status: {} };
    if (pathname === '/cluster/volumes')
      return { Volumes: this.#rows(), Warnings: [], HostPaths: [] };
    const record = {
      Volume: 'data',
      NodeID: this.holder,
      Services: ['db'],
      Waiting: '',
      LeftOn: this.leftOn,
      PendingCleanups: [],
    };
    const TaskTemplate = { Placement: { Constraints: this.constraints } };
    const Mode = { Replicated: { Replicas: 1 } };
    const ServiceStatus = { DesiredTasks: 1, RunningTasks: isKept ? 0 : 1 };
    const bodies: Record<string, unknown> = {
      '/info': { Swarm: { NodeID: 'h1' } },
      '/swarm': { ID: 'c' },
      '/tasks': isKept ? [task] : [],
      '/services': [{ ID: 'db', Spec: { Name: 'db', Mode, TaskTemplate }, ServiceStatus }],
      '/cluster/backup-schedule': { Target: '/backups' },
      '/cluster/volume-locations': [null, this.holder].includes(searchParams.get('node'))
        ? [record]
        : [],
      '/cluster/volume-replacements': this.#replacements,
      '/cluster/replication': [],
    };
    if (!(pathname in bodies)) throw new Error(`unexpected request ${request}`);
    return bodies[pathname];
  }

  async post(request: string, body: object): Promise<unknown> {
    if (request === '/cluster/maintenance') {
      const Data = this.holder === 'h2' ? [{ Kind: 'volume', Name: 'data' }] : [];
      return { Previews: [{ Obstacle: '', Loss: { Data, Doubts: this.doubts } }] };
    }
    if (request === '/cluster/volume-replacements') {
      this.holder = 'h3';
      this.#replacements.push({ ...body, Phase: 'done', Problem: '', Warnings: [], Volumes: [] });
      return this.change('restore');
    }
    const node = this.nodes.find(({ ID }) => request.startsWith(`/nodes/${ID}/update`));
    if (node === undefined) throw new Error(`unexpected request ${request}`);
    const before = node.Spec;
    node.Spec = body as typeof before;
    if (before.Availability !== node.Spec.Availability) this.change(`drain ${node.ID}`);
    if (before.Role !== node.Spec.Role) this.change(`${node.Spec.Role} ${node.ID}`);
    return undefined;
  }

  async remove(request: string): Promise<void> {
    this.nodes = this.nodes.filter(({ ID }) => !request.startsWith(`/nodes/${ID}?`));
    this.change('remove');
  }

  change(change: string): void {
    this.changes.push(change);
    this.onChange(change);
  }

  #withStatus(id: string) {
    const node = this.nodes.find(({ ID }) => ID === id);
    const Reachability = node?.Status.State === 'ready' ? 'reachable' : 'unreachable';
    return node?.Spec.Role === 'manager' ? { ...node, ManagerStatus: { Reachability } } : node;
  }

  #rows() {
    const on = (ID: string, Role: string) => [{ ID, Role }];
    const local = { ID: '', Name: 'data', Nodes: on(this.holder, 'local'), Copy: 'current' };
    const hasReturned = this.holder === 'h3' && this.old.Status.State === 'ready';
    const isDrained = this.old.Spec.Availability === 'drain';
    const Health =
      isDrained && this.replicated.length > 1 ? this.replicated.shift() : this.replicated[0];
    return [
      { ...local, Backup: { LastAtMs: AT_MS, Series: SERIES } },
      ...(hasReturned ? [{ ...local, Nodes: on('h2', 'local'), Copy: 'not current' }] : []),
      ...(Health
        ? [{ ID: 'v', Name: 'pg', Health, Message: '', Nodes: on(isDrained ? 'h3' : 'h2', 'copy') }]
        : []),
    ];
  }
}

function replace(cluster: Cluster, more: object = {}, [old, id] = ['h2', 'h3']): Promise<void> {
  const options = { isAgreed: true, hasOwnSource: false, context: undefined, ...more };
  cluster.old.Spec.Labels['shoal.ssh-address'] = 'ssh://root@h2';
  const engine = cluster as unknown as Engine;
  const target = parseSshTarget(`root@${id}`);
  return replaceServer(
    engine,
    old,
    target,
    options as ReplaceOptions,
    async (_, __, { successor }) => {
      await successor?.check(id);
      if (cluster.nodes.some(({ ID }) => ID === id)) return [id];
      const added = nodeOf(id, 'worker');
      added.Spec.Labels = { ...successor?.labels };
      cluster.nodes.push(added);
      cluster.change('add');
      return [id];
    },
  );
}

test('the new server is a manager before it gets the volume of a service for managers', async (t) => {
  const cluster = new Cluster();
  cluster.nodes.push(nodeOf('h0', 'manager'));
  cluster.old.Spec.Role = 'manager';
  cluster.constraints = ['node.role==manager'];
  await replace(cluster);
  t.deepEqual(cluster.changes, ['add', 'drain h2', 'worker h2', 'manager h3', 'restore', 'remove']);
});

const source = (names: readonly string[]) => ({
  hasOwnSource: true,
  backups: async () => ({
    list: async () => names,
    read: () => Promise.reject(new Error('the backup is unreadable')),
    passphrase: async () => ({ value: 'secret' }),
  }),
});

// biome-ignore format: a table
for (const [title, state, options, message] of [
  ['the target lacks the backup', { backups: [] }, {}, /backups are missing\n.*--from.*"shoal volume use data --empty"/],
  ['the target is unreachable', { backups: new Error('timed out') }, {}, /cannot be read: timed out/],
  ['--from has only the backup of another cluster', {}, source([BACKUP.replace('-c-', '-d-')]), /backups are missing/],
  ['the backup in --from cannot be read', { backups: [] }, source([BACKUP]), /the backup is unreadable/],
  ['the storage of a mount is unknown, and nobody agrees', { holder: 'h1', doubts: ['a share'] }, { isAgreed: false }, /--yes/],
  ['a constraint names the old server', { constraints: ['node.hostname==h2'] }, {}, /db allow h2, but not h3/],
  ['a constraint excludes the server of the restore', { constraints: ['node.hostname!=h3'] }, {}, /db allow h2, but not h3/],
] as const) {
  test(`nothing changes if ${title}`, async (t) => {
    const cluster = new Cluster();
    Object.assign(cluster, state);
    await t.throwsAsync(replace(cluster, options), { message });
    t.deepEqual(cluster.changes, []);
  });
}

test('an unreachable target does not stop the replacement of a node without local volumes', async (t) => {
  const cluster = Object.assign(new Cluster(), { holder: 'h1', backups: new Error('timed out') });
  await replace(cluster);
  t.deepEqual(cluster.changes, ['add', 'drain h2', 'remove']);
});

for (const [title, doubts, isAgreed] of [
  ['a node without data needs no agreement', [], false],
  ['--yes agrees to a mount whose storage is unknown', ['a share'], true],
] as const) {
  test(title, async (t) => {
    const cluster = Object.assign(new Cluster(), { holder: 'h1', doubts });
    await replace(cluster, { isAgreed });
    t.deepEqual(cluster.changes, ['add', 'drain h2', 'remove']);
  });
}

test('the command ends with the restore of a volume that its service has continued without', async (t) => {
  const cluster = Object.assign(new Cluster(), { holder: 'h1', leftOn: ['h2'] });
  const message = new RegExp(
    `has replaced h2, but:\\n.*"shoal backup restore ${BACKUP} --replace"`,
  );
  await t.throwsAsync(replace(cluster), { message });
  t.deepEqual(cluster.changes, ['add', 'drain h2', 'remove']);
});

test('the command does not wait for a task that only the removal replaces', async (t) => {
  const cluster = Object.assign(new Cluster(), { holder: 'h1', hasPartitionPolicy: true });
  await replace(cluster);
  t.deepEqual(cluster.changes, ['add', 'drain h2', 'remove']);
});

/** Returns a cluster in which the replacement of the manager h2 has stopped after the promotion of h3. */
async function interrupted(t: ExecutionContext) {
  const cluster = new Cluster();
  cluster.nodes.push(nodeOf('h0', 'manager'));
  cluster.old.Spec.Role = 'manager';
  cluster.onChange = () => Object.assign(cluster, { backups: [] });
  await t.throwsAsync(replace(cluster), { message: /backups are missing/ });
  Object.assign(cluster, { holder: 'h1', onChange: () => undefined });
  cluster.changes.length = 0;
  return cluster;
}

test('a repeated command does not add a second new server', async (t) => {
  const cluster = await interrupted(t);
  await t.throwsAsync(replace(cluster, {}, ['h2', 'h4']), {
    message: /h3 is already replacing h2/,
  });
  t.deepEqual(cluster.changes, []);
});

test('a new server that is lost too can be replaced, and its successor continues', async (t) => {
  const cluster = await interrupted(t);
  Object.assign(cluster.nodes.at(-1) ?? {}, { Status: { State: 'down' } });
  await t.throwsAsync(replace(cluster, {}, ['h2', 'h4']), { message: /"shoal node replace h3 / });
  await replace(cluster, {}, ['h3', 'h4']);
  t.is(cluster.nodes.at(-1)?.Spec.Labels['shoal.replaces'], 'h2:manager');
  await replace(cluster, {}, ['h2', 'h4']);
  t.deepEqual(cluster.nodes.at(-1)?.Spec, nodeOf('h4', 'manager').Spec);
  t.is(cluster.nodes.length, 3);
});

test('the role of a manager outlasts the removal of its first successor', async (t) => {
  const cluster = await interrupted(t);
  cluster.nodes.pop();
  await replace(cluster, {}, ['h2', 'h4']);
  t.deepEqual(cluster.changes, ['add', 'manager h4', 'remove']);
});

test('the old node stays if the backup disappears after the review', async (t) => {
  const cluster = new Cluster();
  cluster.onChange = () => Object.assign(cluster, { backups: [] });
  await t.throwsAsync(replace(cluster), { message: /backups are missing/ });
  t.deepEqual(cluster.changes, ['add', 'drain h2']);
});

test('the old node stays if it returns during the restore, also when the command is repeated', async (t) => {
  const cluster = new Cluster();
  cluster.onChange = (change) => {
    if (change === 'restore') cluster.old.Status.State = 'ready';
  };
  const message =
    /data has data there .* can be newer.*"shoal volume use data h2".*"shoal volume rm --node h2 data"\n.*"shoal node rm --force h2"/;
  await t.throwsAsync(replace(cluster), { message });
  await t.throwsAsync(replace(cluster), { message });
  t.deepEqual(cluster.changes, ['add', 'drain h2', 'restore']);
});

test('a node that fails after the review is not removed without a new one', async (t) => {
  const cluster = Object.assign(new Cluster(), { holder: 'h1' });
  cluster.nodes.push(nodeOf('h0', 'manager'));
  cluster.old.Spec.Role = 'manager';
  cluster.old.Status.State = 'ready';
  cluster.onChange = (change) => {
    if (change === 'manager h3') cluster.old.Status.State = 'down';
  };
  await t.throwsAsync(replace(cluster), { message: /has just failed: repeat the command/ });
  t.deepEqual(cluster.changes, ['add', 'manager h3']);
});

test('the command waits for the second copy of a volume that was failing over', async (t) => {
  const replicated = ['waiting', 'degraded', 'degraded', 'healthy', 'healthy'];
  const cluster = Object.assign(new Cluster(), { holder: 'h1', replicated });
  cluster.onChange = (change) => {
    if (change === 'remove') t.is(replicated[0], 'healthy');
  };
  await replace(cluster);
  t.is(cluster.changes.at(-1), 'remove');
});
