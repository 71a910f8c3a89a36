// Tests task placement, covering explanations, dry-run plans and placement by service labels.
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { IMAGE, TestCluster, until } from './support/cluster.ts';

const SHOAL = resolve('deploy/shoal');
const cluster = new TestCluster('e2e-plc');
test.before(() => cluster.up());
test.after.always(() => cluster.down());

const shoal = async (...args: string[]) => {
  const env = { ...process.env, DOCKER_HOST: `unix://${cluster.host(1).socket}` };
  return (await promisify(execFile)(SHOAL, args, { env })).stdout;
};

test.serial(
  'a plan predicts the result of the same command, and explain gives the reasons',
  async (t) => {
    const manager = cluster.host(1);
    await cluster.ok(manager, 'node update --label-add disk=ssd h2');
    const command = ['--no-resolve-image', '--name', 'web', '--replicas', '2'];
    const ssd = ['--constraint', 'node.labels.disk==ssd', '--replicas-max-per-node', '1'];
    const plan = await shoal(
      'service',
      'plan',
      '--',
      'docker',
      'service',
      'create',
      ...command,
      ...ssd,
      IMAGE,
    );
    t.regex(plan, /^web: 2 tasks change\n.*\nweb\.1 +- +h2\nweb\.2 +- +pending: no suitable node/);
    t.is((await cluster.ok(manager, 'service ls -q')).trim(), '');

    await cluster.ok(manager, 'service create -d', ...command, ...ssd, IMAGE);
    await cluster.running(manager, 'web', 1);
    const why = await shoal('service', 'explain', 'web');
    t.regex(
      why,
      /^web\.2 +pending +no suitable node \(scheduling constraints not satisfied on 2 nodes/m,
    );
    t.regex(
      why,
      /^web\.1 +running +h2 +no other node accepts it \(constraint node\.labels\.disk==ssd\)$/m,
    );
    t.regex(why, /^h2 +1 +1 .* no: already runs the maximum of 1 replicas per node$/m);
    t.regex(why, /^h3 +0 +0 .* no: constraint node\.labels\.disk==ssd$/m);
    await until('the leader to store the size of web', async () =>
      /^Expected memory per task: \S+, the measured peak/m.test(
        await shoal('service', 'explain', 'web'),
      ),
    );
    await cluster.ok(manager, 'service rm web');
  },
);

test.serial(
  'tasks follow affinity labels and are preempted by higher-priority tasks',
  async (t) => {
    const manager = cluster.host(1);
    const create = (name: string, ...flags: string[]) =>
      cluster.ok(manager, 'service create -d --no-resolve-image --name', name, ...flags, IMAGE);
    const hostOf = async (name: string) => {
      const [task] = await cluster.running(manager, name, 1);
      const node = (await cluster.nodes(manager)).find(({ ID }) => ID === task?.NodeID);
      return node?.Description.Hostname;
    };
    const refused = await cluster.docker(
      manager,
      'service create --label shoal.place-nere=x',
      IMAGE,
    );
    t.regex(refused.stderr, /shoal\.place-nere is unknown: did you mean shoal\.place-near\?/);

    await create('cache', '--constraint', 'node.hostname==h2');
    await create('near', '--label', 'shoal.place-near=cache');
    t.is(await hostOf('near'), 'h2');
    await create(
      'apart',
      '--label',
      'shoal.place-apart=cache, near',
      '--constraint',
      'node.hostname!=h3',
    );
    t.is(await hostOf('apart'), 'h1');

    const [h3] = JSON.parse(await cluster.ok(manager, 'node inspect h3'));
    const most = Math.floor((h3.Description.Resources.MemoryBytes * 0.6) / 1024 ** 2);
    const large = ['--reserve-memory', `${most}m`, '--constraint', 'node.hostname==h3'];
    await create('batch', ...large);
    await cluster.running(manager, 'batch', 1);
    await create('urgent', ...large, '--label', 'shoal.place-priority=10');
    t.is(await hostOf('urgent'), 'h3');
    t.regex(
      await cluster.ok(manager, 'service ps --no-trunc batch'),
      /preempted by urgent\.1: priority 10 is higher than 0/,
    );
    await cluster.ok(manager, 'service rm cache near apart batch urgent');
  },
);

test.serial(
  'a partitioned host stops a singleton task before its replacement starts',
  async (t) => {
    const manager = cluster.host(1);
    const flags = ['--constraint', 'node.hostname!=h1', '--stop-grace-period', '1s'];
    const label = ['--label', 'shoal.partition=stop-after 10s'];
    await cluster.ok(
      manager,
      'service create -d --no-resolve-image --name single',
      ...label,
      ...flags,
      IMAGE,
    );
    const [first] = await cluster.running(manager, 'single', 1);
    const nodes = await cluster.nodes(manager);
    const name = nodes.find(({ ID }) => ID === first?.NodeID)?.Description.Hostname ?? '';
    const victim = cluster.hosts.find((host) => host.name === name) ?? manager;
    const others = async () =>
      (await cluster.tasks(manager, 'single', ['running'])).filter(
        ({ NodeID }) => NodeID !== first?.NodeID,
      );
    await cluster.local('partition', '--host', victim.name);
    try {
      await until('its container to be stopped on the host that is cut off', async () => {
        const filter = 'label=com.docker.swarm.service.name=single';
        return (await cluster.docker(victim, 'ps -q --filter', filter)).stdout.trim() === '';
      });
      t.deepEqual(await others(), []);
      await until('another one to run', async () => (await others()).length === 1);
    } finally {
      await cluster.local('heal', '--host', victim.name);
    }
    await cluster.ready(manager, 3);
    t.is((await cluster.running(manager, 'single', 1)).length, 1);
    await cluster.ok(manager, 'service rm single');
  },
);

test.serial('tasks are rebalanced automatically onto a host that returns', async (t) => {
  const manager = cluster.host(1);
  const even = ['--label', 'shoal.rebalance-after=5s', '--update-order', 'start-first'];
  await cluster.ok(
    manager,
    'service create -d --no-resolve-image --name even --replicas 6',
    ...even,
    IMAGE,
  );
  await cluster.running(manager, 'even', 6);
  const [h3] = JSON.parse(await cluster.ok(manager, 'node inspect h3'));
  const there = async () => {
    const tasks = await cluster.tasks(manager, 'even', ['running']);
    const up = tasks.filter(({ Status }) => Status.State === 'running');
    return up.length === 6 && up.filter(({ NodeID }) => NodeID === h3.ID).length;
  };
  await cluster.local('kill', '--host', 'h3');
  await until('the others to take its tasks', async () => (await there()) === 0);
  await cluster.local('start', '--host', 'h3');
  await until('tasks to move to h3', async () => (await there()) === 2, 60_000);
  t.regex(
    await cluster.ok(manager, 'service ps --no-trunc even'),
    /rebalanced: h[12] had 3 tasks of even, h3 had [01]/,
  );
  const why = await shoal('service', 'explain', 'even');
  t.regex(
    why,
    /^Rebalancing: (tasks are as evenly spread as node capacity|automatic rebalancing is on hold: tasks are already being moved)/m,
  );
  await cluster.ok(manager, 'service rm even');
});

test.serial(
  'status reports replicas that share a node, and rebalance spares written files',
  async (t) => {
    const manager = cluster.host(1);
    const [names, onH1] = [['plain', 'writer'], 'node.hostname==h1'];
    for (const name of names) {
      const create = `service create -d --no-resolve-image --replicas 2 --name ${name}`;
      await cluster.ok(manager, `${create} --constraint ${onH1}`, IMAGE);
      const [task] = await cluster.running(manager, name, 2);
      const directory = name === 'writer' ? '/uploads' : '/tmp';
      if (task)
        await cluster.execIn(task, 'sh -c', `mkdir -p ${directory}; echo x > ${directory}/a`);
      await cluster.ok(manager, `service update -d --constraint-rm ${onH1} ${name}`);
    }
    const env = { ...process.env, DOCKER_HOST: `unix://${manager.socket}` };
    // The exit code of the status depends on the problems that earlier tests have left.
    const output = (...args: string[]) =>
      new Promise<string>((done) =>
        execFile(SHOAL, args, { env }, (_, out, err) => done(out + err)),
      );
    await until('the status to name the command', async () =>
      /h1 has 2 tasks of plain.*h1 has 2 tasks of writer.*"shoal service rebalance"/s.test(
        await output('status'),
      ),
    );
    const printed = await output('service', 'rebalance');
    t.regex(printed, /^moving \d tasks? of plain$/m);
    t.regex(printed, /skipping writer, because writer\.\d has written files .* in \/uploads\./);
    const nodesOf = async (name: string) =>
      new Set((await cluster.running(manager, name, 2)).map(({ NodeID }) => NodeID)).size;
    t.deepEqual([await nodesOf('plain'), await nodesOf('writer')], [2, 1]);
    await cluster.ok(manager, 'service rm plain writer');
  },
);

test.serial('a task is rescheduled on the node that has its local volume', async (t) => {
  const manager = cluster.host(1);
  const volume = ['--mount', 'type=volume,source=kept,target=/kept'];
  await cluster.ok(manager, 'service create -d --no-resolve-image --name keeper', ...volume, IMAGE);
  const [first] = await cluster.running(manager, 'keeper', 1);
  if (first === undefined) throw new Error('no task');
  await cluster.execIn(first, 'touch /kept/mark');
  await cluster.ok(manager, 'service update -d --force keeper');
  const next = await until('the next task', async () => {
    const [task] = await cluster.running(manager, 'keeper', 1);
    return task?.ID !== first.ID && task;
  });
  t.is(next.NodeID, first.NodeID);
  t.is((await cluster.execIn(next, 'ls /kept')).stdout.trim(), 'mark');
  await cluster.ok(manager, 'service rm keeper');
});
