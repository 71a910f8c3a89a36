// Compares the life cycle, exec, logs, stats, events and errors of containers.
import { IMAGE, until } from '../e2e/support/cluster.ts';
import { create, observeContainer, observeEvents, remove, run } from './support/containers.ts';
import { differentialSuite } from './support/suite.ts';

const compare = differentialSuite({ name: 'dc', section: 'Containers', swarm: true });
const FOREVER = 'exec sleep 1000';
/** The invalid requests for which Shoal has a message of its own. */
const OWN_MESSAGES = /"Image":""|CapAdd|"Name":"x"/;

compare(
  'a container created from a minimal request matches Docker in each API version',
  async (engine) => {
    await engine.observe('create', 'POST /containers/create?name=plain', {
      body: { Image: IMAGE },
    });
    await observeContainer(engine, 'plain', 'created');
    await engine.observe('start', 'POST /containers/plain/start');
    for (const version of ['1.51', '1.44', '1.41', '1.24']) {
      await observeContainer(engine, 'plain', `API ${version}`, { version });
    }
    await remove(engine, 'plain');
  },
);

compare('container requests in the form that SDKs send match Docker', async (engine) => {
  const bodies = [
    '"cmd":["true"],"hostConfig":{"memory":67108864,"readonlyRootfs":true,"mounts":[{"type":"tmpfs","target":"/t"}]},"networkingconfig":{"endpointsconfig":{"bridge":{"gwpriority":3}}}',
    '"HostConfig":{"Ulimits":[{"Name":"memlock","Soft":9223372036854775807,"Hard":9223372036854775807}],"PidsLimit":-1}',
    '"Cmd":"true","Entrypoint":[""],"Env":["A","B=1","B=2"],"Labels":null,"Volumes":{"/v":{}},"Shell":["/bin/sh","-c"],"OnBuild":["RUN true"]',
    '"Entrypoint":[],"Env":[],"Volumes":{},"ExposedPorts":{"53/udp":{}},"HostConfig":{"Binds":[],"Dns":[],"CapAdd":["chown","CAP_KILL"],"Devices":[],"PortBindings":{"53/udp":[{}]},"RestartPolicy":{"Name":""},"LogConfig":{"Type":"","Config":null}}',
    '"HostConfig":{"Binds":["named:/a:ro,z","/tmp:/b:rw,rprivate","named2:/c:nocopy"],"Mounts":[{"Type":"volume","Target":"/d"},{"Type":"volume","Source":"named3","Target":"/e","ReadOnly":true},{"Type":"bind","Source":"/tmp","Target":"/f"}],"VolumeDriver":"local"}',
    '"NetworkDisabled":true,"Healthcheck":{"Test":["CMD","true"],"Interval":1000000000}',
  ];
  for (const label of bodies) {
    const body = `{"image":"${IMAGE}",${label}}`;
    const made = await engine.observe('create', 'POST /containers/create?name=sdk', {
      body,
      label,
    });
    if (made.status === 201) await observeContainer(engine, 'sdk', label);
    await remove(engine, 'sdk');
  }
});

compare('the container lifecycle and its events match Docker', async (engine) => {
  await observeEvents(engine, 'life cycle', async () => {
    const HostConfig = { Binds: ['life:/data'] };
    await run(engine, 'life', FOREVER, { Labels: { team: 'shop' }, HostConfig });
    const steps = ['start', 'unpause', 'pause', 'pause', 'start', 'unpause', 'resize?h=1&w=1'];
    steps.push('kill?signal=WINCH', 'kill?signal=NOSUCH', 'rename?name=life', 'restart?t=0');
    steps.push(
      'stop?t=0',
      'stop',
      'kill',
      'pause',
      'wait',
      'wait?condition=never',
      'resize?h=1&w=1',
    );
    for (const step of steps) {
      await engine.observe('action', `POST /containers/life/${step}`);
      await observeContainer(engine, 'life', `after ${step}`);
    }
    for (const body of [
      { Memory: 2 ** 26, MemorySwap: 2 ** 27 },
      { RestartPolicy: { Name: 'always' } },
      { Memory: 1 },
    ]) {
      const label = JSON.stringify(body);
      await engine.observe('update', 'POST /containers/life/update', { body, label });
      await observeContainer(engine, 'life', label);
    }
    await engine.observe('action', 'POST /containers/life/rename?name=renamed');
    await engine.observe('action', 'DELETE /containers/renamed');
  });
});

compare('exec matches Docker', async (engine) => {
  await run(engine, 'box', FOREVER);
  const exec = async (body: object) => {
    const label = JSON.stringify(body);
    const made = await engine.observe('exec-create', 'POST /containers/box/exec', { body, label });
    const inspect = (when: string) =>
      engine.observe('exec', `GET /exec/${made.body.Id}/json`, { label: `${when} ${label}` });
    const start = (when: string, options = {}) =>
      engine.observe('exec-start', `POST /exec/${made.body.Id}/start`, {
        body: options,
        label: `${when} ${label}`,
      });
    return { id: made.body.Id, inspect, start };
  };
  await observeEvents(engine, 'exec', async () => {
    const Cmd = ['sh', '-c', 'echo out; exit 3'];
    const short = await exec({ Cmd, AttachStdout: true, User: 'www', DetachKeys: 'ctrl-x' });
    await short.inspect('created');
    await observeContainer(engine, 'box', 'with an exec');
    await short.start('first');
    await short.inspect('exited');
    await short.start('after the exit');
    await until(
      'the exec to be released',
      async () => {
        return (await engine.request('GET /containers/box/json')).body.ExecIDs === null;
      },
      5000,
    ).catch(() => engine.record('exec-ids', 'never released'));
  });
  const long = await exec({ Cmd: ['sleep', '1000'], Tty: true, Privileged: true });
  const { status, bytes } = await long.start('detached', { Detach: true });
  if (status !== 200) throw new Error(`${engine.running.name}: ${bytes}`);
  await until(
    'the exec to have a pid',
    async () => (await engine.request(`GET /exec/${long.id}/json`)).body.Pid > 0,
  );
  await long.inspect('running');
  await long.start('again', { Detach: false });
  await long.start('again and detached', { Detach: true });
  await engine.observe('action', `POST /exec/${long.id}/resize?h=10&w=20`);
  await engine.observe('action', `POST /exec/${long.id}/resize?h=x&w=20`);
  await exec({ Cmd: [] });
  await exec({ Cmd: ['true'], DetachKeys: 'nosuch-key' });
  await engine.request('POST /containers/box/pause');
  await exec({ Cmd: ['true'] });
  await remove(engine, 'box');
  await long.inspect('after the removal');
});

compare('container logs match Docker', async (engine) => {
  const script = 'echo one; usleep 50000; echo two >&2; usleep 50000; echo three; printf open';
  for (const Tty of [false, true]) {
    await run(engine, 'talk', script, { Tty });
    await engine.request('POST /containers/talk/wait');
    const both = 'stdout=1&stderr=1';
    const { bytes } = await engine.request(`GET /containers/talk/logs?${both}&timestamps=1`);
    const [, second = '', nanos = ''] = /(20[\dT:-]+)\.(\d{9})Z two/.exec(bytes.toString()) ?? [];
    const at = (offset: bigint) =>
      String(BigInt(Date.parse(`${second}Z`)) * 1_000_000n + BigInt(nanos) + offset).replace(
        /\d{9}$/,
        '.$&',
      );
    const queries = [
      '',
      'stdout=1',
      'stderr=1',
      `${both}&tail=2`,
      `${both}&tail=0`,
      `${both}&tail=x`,
    ];
    queries.push(
      `${both}&timestamps=1`,
      `${both}&details=1`,
      `${both}&follow=1`,
      `${both}&since=x`,
    );
    for (const query of queries) {
      await engine.observe('logs', `GET /containers/talk/logs?${query}`, {
        label: `${Tty} ${query}`,
      });
    }
    for (const [name, offset] of [
      ['since', 0n],
      ['since', 1n],
      ['until', 0n],
      ['until', -1n],
    ] as const) {
      await engine.observe('logs', `GET /containers/talk/logs?${both}&${name}=${at(offset)}`, {
        label: `${Tty} ${name} the second line and ${offset} ns`,
      });
    }
    await remove(engine, 'talk');
  }
});

compare('stats, top, changes and archives match Docker', async (engine) => {
  const HostConfig = { Memory: 2 ** 26, PidsLimit: 20 };
  // cgroup v2 lists a device only after the container's first I/O on it.
  const flush = '[ ! -e /sys/fs/cgroup/io.stat ] || sync /tmp/file';
  await run(engine, 'busy', `echo x >/tmp/file; ${flush}; rm /etc/group; echo ready; ${FOREVER}`, {
    HostConfig,
  });
  await until('the files', async () =>
    `${(await engine.request('GET /containers/busy/logs?stdout=1')).bytes}`.includes('ready'),
  );
  const counters = ['cpu_usage', 'system_cpu_usage'].flatMap((name) => [
    `.cpu_stats.${name}`,
    `.precpu_stats.${name}`,
  ]);
  const measured = [
    ...counters,
    '.memory_stats.*usage',
    '.memory_stats.stats',
    '.networks',
    '.blkio_stats.*.value',
  ];
  const stats = (query: string, kind = 'stats') =>
    engine.observe(kind, `GET /containers/busy/stats?${query}`, { measured });
  await stats('stream=false');
  await stats('stream=false&one-shot=true', 'one-shot-stats');
  const { body: top } = await engine.request('GET /containers/busy/top');
  engine.record('top', {
    titles: top.Titles,
    commands: top.Processes.map((row: string[]) => row.at(-1)),
  });
  await engine.observe('changes', 'GET /containers/busy/changes', { unordered: { '': 'Path' } });
  await observeEvents(engine, 'files', async () => {
    for (const path of ['/etc/passwd', '/bin/sh', '/www', '/nosuch']) {
      const { status, headers } = await engine.request(
        `HEAD /containers/busy/archive?path=${path}`,
      );
      const stat = Buffer.from(String(headers['x-docker-container-path-stat'] ?? ''), 'base64');
      engine.record('archive', { status, stat: stat.toString() }, { label: path });
    }
    const { bytes } = await engine.request('GET /containers/busy/archive?path=/etc/passwd');
    const upload = { body: bytes, headers: { 'content-type': 'application/x-tar' } };
    await engine.observe('archive', 'PUT /containers/busy/archive?path=/tmp', upload);
    await engine.observe('archive', 'PUT /containers/busy/archive?path=/etc/passwd', upload);
    await engine.observe('archive', 'GET /containers/busy/archive?path=/nosuch');
    await engine.request('GET /containers/busy/export');
  });
  await engine.request('POST /containers/busy/stop?t=0');
  await stats('stream=false');
  await engine.observe('top', 'GET /containers/busy/top');
  await remove(engine, 'busy');
});

compare('health checks and restart policies match Docker', async (engine) => {
  const Test = ['CMD-SHELL', 'echo sick; exit 1'];
  const Healthcheck = { Test, Retries: 1, Interval: 3600e9, StartPeriod: 1e6, StartInterval: 1e6 };
  await run(engine, 'sick', FOREVER, { Healthcheck: { ...Healthcheck, Interval: 2e8 } });
  const health = await until('the container to be unhealthy', async () => {
    const { Health } = (await engine.request('GET /containers/sick/json')).body.State;
    return Health.Status === 'unhealthy' && Health;
  });
  engine.record(
    'health',
    { ...health, Log: health.Log.slice(0, 1) },
    { measured: ['.FailingStreak'] },
  );
  await engine.request('POST /containers/sick/stop?t=0');
  engine.record(
    'health',
    (await engine.request('GET /containers/sick/json')).body.State.Health?.Status,
  );
  const HostConfig = {
    NetworkMode: 'none',
    RestartPolicy: { Name: 'on-failure', MaximumRetryCount: 1 },
  };
  await run(engine, 'again', 'exit 3', { HostConfig });
  await until('the last exit', async () => {
    const { body } = await engine.request('GET /containers/again/json');
    return body.RestartCount === 1 && body.State.Status === 'exited';
  });
  await observeContainer(engine, 'again', 'after a restart');
  await remove(engine, 'sick', 'again');
});

compare('container list filters and prune match Docker', async (engine) => {
  await create(engine, 'first', { Labels: { a: '1' } });
  await run(engine, 'second', 'exit 2', { Labels: { a: '2' } });
  await engine.request('POST /containers/second/wait');
  const PortBindings = { '80/tcp': [{ HostPort: '8080' }] };
  await run(engine, 'third', FOREVER, { HostConfig: { PortBindings, Binds: ['listed:/v'] } });
  const filters = ['label=a', 'label=a=2', 'name=^/s', 'name=ir', 'status=created', 'status=x'];
  filters.push(
    'exited=2',
    'exited=x',
    'before=third',
    'since=first',
    'since=nosuch',
    'volume=listed',
  );
  filters.push(
    'volume=/v',
    'network=none',
    'network=bridge',
    'publish=8080',
    'publish=80',
    'expose=80',
  );
  filters.push(
    'expose=x',
    'health=none',
    `ancestor=${IMAGE}`,
    'ancestor=nosuch',
    'is-task=x',
    'nosuch=1',
  );
  const queries = filters.flatMap((filter) => {
    const [name = '', ...value] = filter.split('=');
    const query = `filters=${encodeURIComponent(JSON.stringify({ [name]: [value.join('=')] }))}`;
    return [query, `all=1&${query}`];
  });
  for (const query of [...queries, 'limit=2', 'limit=x', 'filters=x']) {
    const label = decodeURIComponent(query);
    if (/(=|\[")x\b/.test(label)) {
      await engine.observe('invalid-value', `GET /containers/json?${query}`);
      continue;
    }
    const { status, body } = await engine.request(`GET /containers/json?${query}`);
    const found = status === 200 ? body.flatMap(({ Names }: { Names: string[] }) => Names) : body;
    const kind = label.startsWith('filters={"exited') ? 'exited-filter' : 'filter';
    engine.record(kind, { status, found }, { label });
  }
  await engine.observe('prune', 'POST /containers/prune?filters={"until":["0"]}');
  await observeEvents(engine, 'prune', async () => {
    await engine.observe('container-prune', 'POST /containers/prune?filters={"label":["a=2"]}');
  });
  await engine.observe('prune', 'POST /containers/prune?filters={"label":["nosuch"]}');
  await engine.observe('action', 'DELETE /containers/third');
  await remove(engine, 'first', 'third');
});

compare('responses to invalid container requests match Docker', async (engine) => {
  for (const line of [
    'GET /containers/x/json',
    'POST /containers/x/start',
    'DELETE /containers/x',
    'GET /exec/x/json',
    'GET /nosuch',
  ]) {
    await engine.observe('refusal', line);
  }
  await create(engine, 'taken', {});
  for (const name of ['taken', '-bad']) {
    await engine.observe('refusal', `POST /containers/create?name=${name}`, {
      body: { Image: IMAGE },
    });
  }
  const hostConfigs = [
    { Memory: 1 },
    { NanoCpus: 1e12 },
    { CapAdd: ['NOSUCH'] },
    { Binds: ['a:b'] },
    { Binds: ['/a:/b:x'] },
    { RestartPolicy: { Name: 'x' } },
    { AutoRemove: true, RestartPolicy: { Name: 'always' } },
    { OomScoreAdj: 2000 },
    { Mounts: [{ Type: 'bind', Source: '/nosuch', Target: '/a' }] },
    { Mounts: [{ Type: 'x', Target: '/a' }] },
    { PortBindings: { '80/tcp': [{ HostPort: 'x' }] } },
    { ExtraHosts: ['x'] },
    { Runtime: 'x' },
    { IpcMode: 'x' },
    { LogConfig: { Type: 'json-file', Config: { x: '1' } } },
    { ShmSize: -1 },
    { VolumesFrom: ['nosuch'] },
    { SecurityOpt: ['x'] },
  ];
  const bodies = [
    { Image: 'nosuch' },
    { Image: 'UPPER' },
    { Image: '' },
    { WorkingDir: 'x' },
    { StopSignal: 'x' },
    { Env: ['=x'] },
    { Healthcheck: { Interval: 1 } },
    ...hostConfigs.map((HostConfig) => ({ HostConfig })),
  ];
  for (const given of bodies) {
    const options = { body: { Image: IMAGE, ...given }, label: JSON.stringify(given) };
    const kind = OWN_MESSAGES.test(options.label) ? 'invalid-value' : 'refusal';
    await engine.observe(kind, 'POST /containers/create?name=invalid', options);
    await remove(engine, 'invalid');
  }
  await remove(engine, 'taken');
});

compare('the container of a task matches Docker', async (engine) => {
  await engine.ok('network create -d overlay back');
  const flags = `--network back --mount src=kept,dst=/data --mount type=tmpfs,dst=/fast --limit-memory 64m --env A=1
    --publish mode=host,published=8081,target=80 --dns 192.0.2.53 --host db:192.0.2.7 --stop-grace-period 0s`;
  await engine.ok(`service create -d --no-resolve-image --name web ${flags} ${IMAGE}`);
  const id = await until(
    'the task to run',
    async () => (await engine.ok('ps -q -f name=web.1')) || undefined,
  );
  await observeContainer(engine, id, 'task', {}, 'task-container');
  await engine.ok('service rm web');
});
