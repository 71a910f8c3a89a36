// Tests replicated, global and scheduled jobs on a cluster whose hosts fail and return.
import test from 'ava';
import { IMAGE, type TaskView, TestCluster, until } from './support/cluster.ts';

const cluster = new TestCluster('e2e-job');
test.before(() => cluster.up(3, 1));
test.after.always(() => cluster.down());

const list = (name: string) =>
  cluster.ok(
    cluster.host(1),
    'service ls --filter',
    `name=${name}`,
    '--format',
    '{{.Mode}} {{.Replicas}}',
  );
const stateOf = ({ Status }: TaskView) => Status.State;

test.serial(
  'a replicated job completes, reports its progress, and runs again when forced',
  async (t) => {
    const manager = cluster.host(1);
    // Run without --detach, so that the CLI's progress display must complete.
    const created = await cluster.create(
      manager,
      'batch',
      '--mode replicated-job --replicas 5 --max-concurrent 2',
      'sleep',
      '1',
    );
    t.regex(created, /job complete/);
    t.is(await list('batch'), 'replicated job 0/2 (5/5 completed)');
    const first = await cluster.tasks(manager, 'batch', ['complete']);
    t.deepEqual(first.map(stateOf), Array(5).fill('complete'));
    t.regex(await cluster.ok(manager, 'service update --force batch'), /job complete/);
    const [{ JobStatus }] = JSON.parse(await cluster.ok(manager, 'service inspect batch'));
    t.is(JobStatus.JobIteration.Index, 1);
    t.is(
      (await cluster.tasks(manager, 'batch', ['complete'])).length,
      10,
      'the first run is history',
    );
    t.is(await list('batch'), 'replicated job 0/2 (5/5 completed)');
    t.regex(await cluster.ok(manager, 'service scale batch=3'), /job complete/);
    t.is(await list('batch'), 'replicated job 0/2 (3/3 completed)');
    await cluster.ok(manager, 'service rm batch');
  },
);

test.serial('a scheduled job waits for its scheduled time or for run-now', async (t) => {
  const manager = cluster.host(1);
  const shoal = (...args: string[]) => cluster.shoal(manager, ...args);
  const labels = ['--label', 'cron.time-zone=Europe/Berlin', '--label'];
  const job = '-d --mode replicated-job';
  const refused = await cluster.docker(
    manager,
    `service create ${job} --name wrong`,
    ...labels,
    'cron.schedule=0 0 30 2 *',
    IMAGE,
  );
  t.regex(refused.stderr, /cron\.schedule "0 0 30 2 \*" is not valid/);
  // Schedule the job yearly, six months from now, so that no scheduled run happens during the test.
  const month = ((new Date().getUTCMonth() + 6) % 12) + 1;
  const next = `\\d{4}-${String(month).padStart(2, '0')}-15T1[01]:00`;
  await cluster.ok(
    manager,
    `service create ${job} --name yearly`,
    ...labels,
    `cron.schedule=0 12 15 ${month} *`,
    IMAGE,
    'true',
  );
  t.regex(
    await shoal('service', 'explain', 'yearly'),
    new RegExp(`Last run: none yet\\nNext run: ${next}`),
  );
  t.is((await cluster.tasks(manager, 'yearly', [])).length, 0);
  t.is(await shoal('service', 'run-now', 'yearly'), 'job yearly started\n');
  t.is(await list('yearly'), 'replicated job 0/1 (1/1 completed)');
  t.regex(await shoal('service', 'ls'), new RegExp(`NEXT RUN\\n(.*\\n)*.*yearly.*${next}`));
  await cluster.ok(manager, 'service update -d --label-add again=yes yearly');
  const [{ JobStatus }] = JSON.parse(await cluster.ok(manager, 'service inspect yearly'));
  t.is(JobStatus.JobIteration.Index, 1, 'an update is no run');
  await cluster.ok(manager, 'service rm yearly');
});

test.serial('a schedule in the Cron field survives an update from the docker client', async (t) => {
  const manager = cluster.host(1);
  const inspect = async () => {
    const { text } = await cluster.api(manager, 'GET', '/services/field');
    return JSON.parse(text);
  };
  const created = await cluster.api(manager, 'POST', '/services/create', {
    Name: 'field',
    Mode: { ReplicatedJob: {} },
    TaskTemplate: { ContainerSpec: { Image: IMAGE, Args: ['true'] } },
    Cron: { Schedule: '@daily', Concurrency: 'replace', Suspend: true },
  });
  t.is(created.status, 201, created.text);
  await cluster.ok(manager, 'service update -d --no-resolve-image --env-add A=1 field');
  const { JobStatus, Spec, Version } = await inspect();
  t.like(JobStatus, {
    JobIteration: { Index: 0 },
    Cron: { Schedule: '@daily', TimeZone: 'UTC', Concurrency: 'replace' },
  });
  const path = `/services/field/update?version=${Version.Index}`;
  t.is((await cluster.api(manager, 'POST', path, { ...Spec, Cron: null })).status, 200);
  t.is((await inspect()).JobStatus.Cron, undefined);
  await cluster.ok(manager, 'service rm field');
});

test.serial('a failed job task is retried as often as its restart policy allows', async (t) => {
  const manager = cluster.host(1);
  const policy = '--restart-condition on-failure --restart-max-attempts 1 --restart-delay 0s';
  await cluster.create(manager, 'bad', `-d --mode replicated-job ${policy}`, 'sh', '-c', 'exit 3');
  const tasks = await until('two failed tasks', async () => {
    const all = await cluster.tasks(manager, 'bad', []);
    return all.filter((task) => stateOf(task) === 'failed').length === 2 && all;
  });
  t.is(tasks.length, 2);
  t.is(await list('bad'), 'replicated job 0/1 (0/1 completed)');
  await cluster.ok(manager, 'service rm bad');
});

test.serial("invalid job requests are rejected with Docker's error messages", async (t) => {
  const manager = cluster.host(1);
  await cluster.create(manager, 'each', '-d --mode global-job', 'true');
  await until('each host to be done', async () => (await list('each')).includes('(3/3 completed)'));
  const scaled = await cluster.docker(manager, 'service scale each=2');
  t.regex(scaled.stderr, /scale can only be used with replicated or replicated-job mode/);
  const rolled = await cluster.docker(manager, 'service update --update-parallelism 2 each');
  t.regex(rolled.stderr, /Jobs may not have an update config/);
  await cluster.ok(manager, 'service rm each');
});

test.serial(
  'unfinished job tasks of a failed host are rescheduled, and completed tasks stay completed',
  async (t) => {
    const manager = cluster.host(1);
    // The first three tasks exit immediately. The others wait for the gate file.
    const script =
      'case $SLOT in [012]) exit 0;; esac; until [ -e /gate/open ]; do sleep 0.1; done';
    for (const host of cluster.hosts) await cluster.exec(host, 'mkdir', '-p', '/run/gate');
    await cluster.create(
      manager,
      'moving',
      '-d --mode replicated-job --replicas 6 --env SLOT={{.Task.Slot}} --mount type=bind,source=/run/gate,target=/gate',
      'sh',
      '-c',
      script,
    );
    await until('three to complete and three to run', async () =>
      (await list('moving')).startsWith('replicated job 3/6 (3/6'),
    );
    const done = (await cluster.tasks(manager, 'moving', ['complete']))
      .filter((task) => stateOf(task) === 'complete')
      .map(({ ID }) => ID);
    await cluster.local('kill', '--host', 'h3');
    const hosts = cluster.hosts.slice(0, 2);
    for (const host of hosts) await cluster.exec(host, 'touch', '/run/gate/open');
    await until('all to complete', async () => (await list('moving')).includes('(6/6 completed)'));
    const now = (await cluster.tasks(manager, 'moving', [])).filter(
      (task) => stateOf(task) === 'complete',
    );
    t.is(now.length, 6);
    t.true(done.every((id) => now.some(({ ID }) => ID === id)));
  },
);
