// Tests what a task receives from its service, and the commands that inspect a task.
import { spawn } from 'node:child_process';
import test from 'ava';
import { TestCluster, until } from './support/cluster.ts';

const cluster = new TestCluster('e2e-task');
test.before(() => cluster.up());
test.after.always(() => cluster.down());

test.serial('logs, exec, ps, inspect, stats and events show the tasks', async (t) => {
  const manager = cluster.host(1);
  const beganMs = Date.now();
  await cluster.create(
    manager,
    'talker',
    '-d --replicas 3',
    'sh',
    '-c',
    'echo said-by-$HOSTNAME; head -c 40000 /dev/zero | tr "\\0" x; echo end; sleep 100000',
  );
  const tasks = await cluster.running(manager, 'talker', 3);
  await until('the lines of all three tasks', async () => {
    const { stdout } = await cluster.docker(manager, 'service logs talker');
    // The 40,000 characters are stored as three log entries, but must be read back as one line.
    const long = stdout.split('\n').filter((line) => /\| x{40000}end$/.test(line));
    const short = stdout.split('\n').filter((line) => /\| said-by-\w+$/.test(line));
    return short.length === 3 && long.length === 3;
  });
  const [task] = tasks;
  if (task === undefined) throw new Error('no task');
  const ran = await cluster.execIn(task, 'sh', '-c', 'echo out; echo err >&2; exit 7');
  t.is(ran.code, 7);
  t.regex(ran.stdout, /out/);
  t.regex(ran.stderr, /err/);
  const node = (await cluster.nodes(manager)).find(({ ID }) => ID === task.NodeID);
  const host = cluster.hosts.find(({ name }) => name === node?.Description.Hostname) ?? manager;
  const id = task.Status.ContainerStatus?.ContainerID ?? '';
  t.regex(await cluster.ok(host, 'ps'), /talker\.\d/);
  t.regex(await cluster.ok(host, 'logs', id), /said-by-/);
  const [details] = JSON.parse(await cluster.ok(host, 'inspect', id));
  t.true(details.State.Running);
  t.regex(
    await cluster.ok(host, 'stats --no-stream --format', '{{.Name}} {{.MemUsage}}', id),
    /talker.*iB/,
  );
  t.regex(await cluster.ok(manager, 'service ps talker'), /Running/);
  t.regex(await cluster.ok(manager, 'service inspect --pretty talker'), /Name:\s+talker/);
  // Watch from another manager. Change the service repeatedly, because nothing signals that the watch has started.
  const { socket } = cluster.host(2);
  const watch = spawn('docker', ['-H', `unix://${socket}`, 'events', '--filter', 'type=service']);
  t.teardown(() => watch.kill());
  let seen = '';
  watch.stdout.on('data', (part) => {
    seen += part;
  });
  let changes = 0;
  await until('a change to be told', async () => {
    await cluster.ok(manager, `service update -d --label-add seen=${changes++} talker`);
    return /service update .*name=talker/.test(seen);
  });
  // Then read the past events from the third manager, which can lag behind the others.
  await until('the past to be told', async () => {
    const times = `--since ${Math.floor(beganMs / 1000)} --until ${Math.ceil(Date.now() / 1000)}`;
    const past = await cluster.ok(cluster.host(3), `events ${times} --filter type=service`);
    return /service create .*name=talker[\s\S]*service update .*name=talker/.test(past);
  });
  await cluster.ok(manager, 'service rm talker');
  await until('the removal of the containers', async () => {
    const lists = await Promise.all(cluster.hosts.map((each) => cluster.ok(each, 'ps -a')));
    return !lists.join().includes('talker');
  });
  // The nodes search the logs that they have kept. The pattern spans the parts of the long line.
  const found = await cluster.shoal(
    manager,
    'logs',
    'talker',
    '--grep',
    '^x+end$',
    '--format',
    'json',
  );
  const entries = found
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  t.deepEqual(
    entries.map(({ TaskID, Text }) => `${TaskID} ${Text.length}`).sort(),
    tasks.map(({ ID }) => `${ID} 40003`).sort(),
  );
});

test.serial('secrets and configs are delivered only to the tasks that use them', async (t) => {
  const manager = cluster.host(1);
  const secret = await cluster.api(manager, 'POST', '/secrets/create', {
    Name: 'pass',
    Data: Buffer.from('s3cret').toString('base64'),
  });
  t.is(secret.status, 201);
  const config = await cluster.api(manager, 'POST', '/configs/create', {
    Name: 'conf',
    Data: Buffer.from('key=value').toString('base64'),
  });
  t.is(config.status, 201);
  const text = 'user={{env "WHO"}} password={{secret "pass"}} slot={{.Task.Slot}}';
  const template = await cluster.api(manager, 'POST', '/configs/create', {
    Name: 'template',
    Data: Buffer.from(text).toString('base64'),
    Templating: { Name: 'golang' },
  });
  t.is(template.status, 201);
  await cluster.create(
    manager,
    'keeper',
    '-d --secret pass --config source=conf,target=/etc/app.conf,mode=0440 --config template --env WHO=me',
    'sleep',
    '100000',
  );
  const [task] = await cluster.running(manager, 'keeper', 1);
  if (task === undefined) throw new Error('no task');
  t.is((await cluster.execIn(task, 'cat /run/secrets/pass')).stdout, 's3cret');
  t.is((await cluster.execIn(task, 'cat /etc/app.conf')).stdout, 'key=value');
  const filled = (await cluster.execIn(task, 'cat /template')).stdout;
  t.is(filled, 'user=me password=s3cret slot=1');
  t.notRegex(await cluster.ok(manager, 'secret inspect pass'), /s3cret|czNjcmV0/);
  const busy = await cluster.docker(manager, 'secret rm pass');
  t.regex(busy.stderr, /in use by the following service: keeper/);
  for (const host of cluster.hosts) {
    const found = await cluster.exec(
      host,
      'sh',
      '-c',
      'grep -rlF s3cret "$1" 2>/dev/null | grep -v /manager/ || true',
      'sh',
      `/var/lib/shoal-local/${cluster.name}/${host.name}`,
    );
    t.is(found.stdout.trim(), '', `the secret lies on ${host.name}'s disk`);
  }
  await cluster.ok(manager, 'service rm keeper');
  await cluster.ok(manager, 'secret rm pass');
  await cluster.ok(manager, 'config rm conf template');
});

test.serial(
  'limits, privileges, mounts, user, workdir and hostname are applied to the container',
  async (t) => {
    const manager = cluster.host(1);
    await cluster.create(
      manager,
      'odd',
      `-d --limit-cpu 0.5 --limit-memory 64m --limit-pids 50 --reserve-memory 16m
     --user 1000:1000 --workdir /tmp --hostname odd-{{.Task.Slot}} --label a=b
     --cap-drop ALL --cap-add NET_BIND_SERVICE --ulimit nofile=100:200
     --sysctl net.ipv4.ip_forward=1 --constraint node.hostname==h1
     --mount type=volume,source=data,target=/data
     --mount type=tmpfs,target=/scratch,tmpfs-size=1m
     --mount type=bind,source=/etc,target=/host-etc,readonly
     --restart-condition on-failure --restart-delay 1s --restart-max-attempts 3`,
      'sleep',
      '100000',
    );
    const [task] = await cluster.running(manager, 'odd', 1);
    if (task === undefined) throw new Error('no task');
    t.is(
      (await cluster.execIn(task, 'sh', '-c', 'id -u; pwd; hostname')).stdout,
      '1000\n/tmp\nodd-1\n',
    );
    const privileges =
      'grep CapBnd /proc/self/status; ulimit -n; cat /proc/sys/net/ipv4/ip_forward';
    t.regex(
      (await cluster.execIn(task, 'sh', '-c', privileges)).stdout,
      /^CapBnd:\t0+400\n100\n1\n$/,
    );
    const mounts = (await cluster.execIn(task, 'cat /proc/mounts')).stdout;
    t.regex(mounts, / \/data /);
    t.regex(mounts, /tmpfs \/scratch tmpfs [^ ]*size=1024k/);
    t.regex(mounts, / \/host-etc [^ ]+ ro/);
    const limits = await cluster.exec(
      cluster.host(1),
      'sh',
      '-c',
      `cat /sys/fs/cgroup/memory/shoal-${cluster.name}/h1/ctr/*/memory.limit_in_bytes /sys/fs/cgroup/shoal-${cluster.name}/h1/ctr/*/memory.max 2>/dev/null`,
    );
    t.regex(limits.stdout, /67108864/);
    await cluster.ok(manager, 'service rm odd');
  },
);

test.serial('tasks resolve each other by hostname across hosts', async (t) => {
  const manager = cluster.host(1);
  await cluster.ok(manager, 'network create -d overlay peers');
  await cluster.create(
    manager,
    'member',
    `-d --mode global --hostname member-{{.Node.Hostname}} --network peers --publish 7701:80
     --dns 10.255.255.1 --dns-search peers.example`,
  );
  const [first, second] = await cluster.running(manager, 'member', 3);
  if (first === undefined || second === undefined) throw new Error('no tasks');
  const [own, name] = (await cluster.execIn(second, 'sh', '-c', 'hostname -i; hostname')).stdout
    .trim()
    .split('\n');
  // The host name resolves to the address on the shared network, never to the one on the ingress network.
  const on = second.NetworksAttachments?.flatMap(({ Addresses }) => Addresses) ?? [];
  t.true(on.includes(`${own}/24`));
  const id = second.Status.ContainerStatus?.ContainerID.slice(0, 12);
  for (const asked of [name, id]) {
    await until(`${asked} to be known`, async () => {
      const found = await cluster.execIn(first, `wget -qO- http://${asked}/cgi-bin/index.cgi`);
      return found.code === 0 && found.stdout.includes(`Hello from ${name} `);
    });
  }
  const resolver = (await cluster.execIn(first, 'cat /etc/resolv.conf')).stdout;
  t.is(resolver, 'nameserver 127.0.0.11\nsearch peers.example\noptions ndots:0\n');
  await cluster.ok(manager, 'service rm member');
});

test.serial(
  "a task on the host network uses the host's hostname, resolv.conf and hosts entries",
  async (t) => {
    const manager = cluster.host(1);
    await cluster.create(
      manager,
      'watcher',
      '-d --network host --constraint node.hostname==h2 --host printer:192.0.2.7',
      'sleep',
      '100000',
    );
    const [task] = await cluster.running(manager, 'watcher', 1);
    if (task === undefined) throw new Error('no task');
    t.is((await cluster.execIn(task, 'hostname')).stdout, 'h2\n');
    const ofHost = async (path: string) =>
      (await cluster.exec(cluster.host(2), 'cat', path)).stdout;
    t.is(
      (await cluster.execIn(task, 'cat /etc/resolv.conf')).stdout,
      await ofHost('/etc/resolv.conf'),
    );
    const hosts = (await cluster.execIn(task, 'cat /etc/hosts')).stdout;
    t.is(hosts, `${(await ofHost('/etc/hosts')).trimEnd()}\n192.0.2.7\tprinter\n`);
    await cluster.ok(manager, 'service rm watcher');
  },
);

test.serial(
  'a task that mounts /var/run/docker.sock controls its own host, even after shoald restarts',
  async (t) => {
    const [manager, host] = [cluster.host(1), cluster.host(2)];
    // The image has no HTTP client for Unix sockets, so mount the test machine's curl.
    const mounts = ['/var/run/docker.sock', '/usr', '/lib', '/lib64']
      .map((path) => `--mount type=bind,source=${path},target=${path}`)
      .join(' ');
    const flags = `-d ${mounts} --constraint node.hostname==${host.name}`;
    await cluster.create(manager, 'proxy', flags, '/bin/busybox', 'sleep', '100000');
    const [task] = await cluster.running(manager, 'proxy', 1);
    if (task === undefined) throw new Error('no task');
    const ask = async () => {
      const curl =
        '/usr/bin/curl -s --max-time 20 --unix-socket /var/run/docker.sock http://engine/info';
      const { stdout } = await cluster.execIn(task, curl);
      return stdout === '' ? undefined : JSON.parse(stdout).Name;
    };
    t.is(await ask(), host.name);
    await cluster.local('kill', '--host', host.name, '--only', 'agent');
    await until('the host to answer', async () => (await cluster.docker(host, 'info')).code === 0);
    t.is(await ask(), host.name);
  },
);

test.serial(
  'a monitoring task can read the mount-id file that cAdvisor needs for a container',
  async (t) => {
    const manager = cluster.host(1);
    const flags = `-d --mount type=bind,src=/,dst=/rootfs,ro --constraint node.hostname==${manager.name}`;
    await cluster.create(manager, 'monitor', flags, '/bin/busybox', 'sleep', '100000');
    const [task] = await cluster.running(manager, 'monitor', 1);
    if (task === undefined) throw new Error('no task');
    const id = task.Status.ContainerStatus?.ContainerID ?? 'none';
    const records = await cluster.ok(
      manager,
      'info --format {{.DockerRootDir}}/image/{{.Driver}}/layerdb',
    );
    t.is((await cluster.execIn(task, `cat /rootfs${records}/mounts/${id}/mount-id`)).stdout, id);
  },
);
