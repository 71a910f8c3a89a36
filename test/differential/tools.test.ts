// The requests that management tools send, and the fields that they read, on hosts whose settings have defaults for containers.
import { IMAGE, until } from '../e2e/support/cluster.ts';
import { EMPTY_FIELDS, withField } from './support/empty-fields.ts';
import type { Engine } from './support/engine.ts';
import { differentialSuite, sample } from './support/suite.ts';
import { observeService, taskIn, updateByCli } from './support/swarm.ts';

const compare = differentialSuite({
  name: 'too',
  section: 'Empty fields and small limits',
  swarm: true,
  settings: {
    dns: ['192.0.2.53'],
    'dns-search': ['example.test'],
    'dns-opts': ['timeout:1'],
    'default-ulimits': { nofile: { Name: 'nofile', Soft: 512, Hard: 1024 } },
    'default-shm-size': '32M',
    'log-opts': { 'max-size': '1m' },
    init: true,
    'no-new-privileges': true,
  },
});

const CREATE = 'service create -d --no-resolve-image';

async function containerOf(engine: Engine, task: string): Promise<string> {
  return (await engine.request(`GET /tasks/${task}`)).body.Status.ContainerStatus.ContainerID;
}

compare(
  "OpenTofu reads the requested settings, and the host's defaults take effect",
  async (engine) => {
    await engine.ok('network create own');
    for (const flags of [
      '',
      '--dns 192.0.2.1',
      '--network own',
      '--network host',
      '--network none',
    ]) {
      const script = "grep -v '^#' /etc/resolv.conf | grep . | sort; ulimit -n";
      await engine.observeCli('resolver', [
        ...`run --name c ${flags} ${IMAGE} sh -c`.split(/ +/),
        script,
      ]);
      const { HostConfig } = (await engine.request('GET /containers/c/json')).body;
      engine.record('container', { HostConfig }, { label: flags });
      await engine.request('DELETE /containers/c');
    }
  },
);

compare('Watchtower recreates a container from its inspect result', async (engine) => {
  const options = { version: '1.25' };
  await engine.ok('network create front');
  await engine.ok(
    `run -d --name old --network front --network-alias app -p 7400:80 -v /data ${IMAGE}`,
  );
  const old = (await engine.request('GET /containers/old/json', options)).body;
  await engine.ok('rm -f old');
  const { Networks } = old.NetworkSettings;
  const { Config, HostConfig } = old;
  for (const [line, body] of [
    [
      'POST /containers/create?name=old',
      { ...Config, HostConfig, NetworkingConfig: { EndpointsConfig: Networks } },
    ],
    ['POST /networks/front/disconnect', { Container: 'old', Force: true }],
    ['POST /networks/front/connect', { Container: 'old', EndpointConfig: Networks.front }],
    ['POST /containers/old/start', undefined],
  ] as const) {
    await engine.observe('recreate', line, { ...options, body });
    const { Config } = (await engine.request('GET /containers/old/json')).body;
    engine.record('recreate', { MacAddress: Config.MacAddress }, { label: line });
  }
  await engine.observe('ipv4-ports-container', 'GET /containers/old/json');
  await engine.ok('rm -f old');
});

compare('Shepherd detects an unchanged image by the previous spec', async (engine) => {
  await engine.ok(`tag ${IMAGE} other:1`);
  await engine.ok(`${CREATE} --name same --replicas 0 ${IMAGE}`);
  for (const image of [IMAGE, 'other:1', 'other:1']) {
    await updateByCli(
      engine,
      `service update -d --no-resolve-image --image ${image} same`.split(' '),
    );
    const { Spec, PreviousSpec } = (await engine.request('GET /services/same')).body;
    const [now, before] = [Spec, PreviousSpec].map(
      (each) => each?.TaskTemplate.ContainerSpec.Image,
    );
    engine.record('updater', { hasPrevious: before !== undefined, isSame: now === before });
  }
});

compare(
  "a console restarts a task's container, and lists the peers of its network",
  async (engine) => {
    await engine.ok('network create -d overlay mesh');
    const peers = async () =>
      engine.record('overlay-used', {
        Peers: (await engine.request('GET /networks/mesh')).body.Peers,
      });
    await peers();
    const flags = '--network mesh --restart-delay 1ms --restart-condition on-failure';
    await engine.ok(`${CREATE} --name again ${flags} ${IMAGE} sleep 1d`);
    const first = await taskIn(engine, 'again', 'running');
    await peers();
    // dockerd removes the network from the node when its last task stops, which can make the restart fail.
    await engine.ok(`${CREATE} --name holder --network mesh ${IMAGE} sleep 1d`);
    await taskIn(engine, 'holder', 'running');
    const id = await containerOf(engine, first);
    await engine.observe('task-action', `POST /containers/${id}/start`);
    await engine.observe('task-action', `POST /containers/${id}/restart?t=0`);
    await until('another task', async () => (await taskIn(engine, 'again', 'running')) !== first);
    for (const name of ['again', 'holder']) await engine.request(`DELETE /services/${name}`);
  },
);

compare('a small file size limit applies to the container and its execs', async (engine) => {
  const script = 'exec 2>/dev/null; yes >/tmp/grows; wc -c </tmp/grows; ulimit -Hf';
  for (const limit of ['0', '2048', '2048:4096']) {
    const run = `run -d --name small --user 1000 --tmpfs /tmp --ulimit fsize=${limit} ${IMAGE} sh -c`;
    await engine.ok([...run.split(' '), `(${script}); echo done; exec sleep 1d`]);
    await until('the output', async () => (await engine.ok('logs small')).endsWith('done'));
    await engine.observeCli('fsize', ['logs', 'small']);
    await engine.observeCli(`fsize-${limit}-exec`, ['exec', 'small', 'sh', '-c', script]);
    await engine.ok('rm -f small');
  }
});

compare('null and empty fields of a request have the same effect as in Docker', async (engine) => {
  for (const { kind, base, field, value } of sample(EMPTY_FIELDS, 25)) {
    const label = `${field}=${JSON.stringify(value)}`;
    const create = `POST /${kind}s/create${kind === 'container' ? '?name=row' : ''}`;
    const { status } = await engine.request(create, { body: withField(base, field, value) });
    engine.record('empty-status', status, { label: `${kind} ${label}` });
    if (status !== 201) continue;
    const path = `/${kind}s/row`;
    if (kind === 'service') await observeService(engine, 'row', label);
    else
      await engine.observe(`empty-${kind}`, `GET ${path}${kind === 'container' ? '/json' : ''}`, {
        label,
      });
    await engine.request(`DELETE ${path}`);
  }
});
