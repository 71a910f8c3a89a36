// Tests host-local networks alongside cluster networks, using the docker CLI and a fake kernel.

import anyTest, { type TestFn } from 'ava';
import type { StandaloneRecord } from '../../../../agent/containers/runtime/standalone-record.ts';
import { attachmentOf } from '../../../../agent/containers/standalone/options/networks.ts';
import { requestOf } from '../../../../agent/containers/standalone/options/request.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import { httpJson } from '../../../support/engine-http.ts';

const test = anyTest as TestFn<{ host: EngineHost }>;

test.beforeEach(async (t) => {
  t.context.host = await EngineHost.start();
});
test.afterEach.always((t) => t.context.host.close());

async function docker({ context: { host } }: { context: { host: EngineHost } }, line: string) {
  const { code, stdout, stderr } = await host.docker(line.split(' '));
  return code === 0 ? stdout.trim() : stderr.trim();
}

const standalone = (networkMode: string): StandaloneRecord => ({
  config: {},
  hostConfig: { NetworkMode: networkMode },
  networkingConfig: {},
  autoRemove: false,
  restartPolicy: { name: 'no', maximumRetryCount: 0 },
  restartCount: 0,
  stopped: false,
});

test('a bridge network is created as requested, inspected, listed and removed', async (t) => {
  const id = await docker(
    t,
    'network create --subnet 10.9.0.0/24 --gateway 10.9.0.254 --ip-range 10.9.0.128/25 --aux-address nas=10.9.0.7 --label a=b -o com.docker.network.bridge.name=br-mine back',
  );
  t.regex(id, /^[0-9a-f]{64}$/);
  t.like(JSON.parse(await docker(t, 'network inspect back'))[0], {
    Name: 'back',
    Id: id,
    Scope: 'local',
    Driver: 'bridge',
    IPAM: {
      Driver: 'default',
      Config: [
        {
          Subnet: '10.9.0.0/24',
          IPRange: '10.9.0.128/25',
          Gateway: '10.9.0.254',
          AuxiliaryAddresses: { nas: '10.9.0.7' },
        },
      ],
    },
    Labels: { a: 'b' },
    Options: { 'com.docker.network.bridge.name': 'br-mine' },
  });
  t.is(await docker(t, 'network ls --filter label=a --format {{.Name}}'), 'back');
  t.is(await docker(t, `network rm ${id.slice(0, 6)}`), id.slice(0, 6));
  t.regex(await docker(t, 'network inspect back'), /network back not found/);
});

test('network names are unique across the host and its cluster', async (t) => {
  await docker(t, 'network create one');
  await docker(t, 'network create -d overlay two');
  t.regex(await docker(t, 'network create one'), /network with name one already exists/);
  t.regex(await docker(t, 'network create two'), /network with name two already exists/);
  t.regex(await docker(t, 'network create -d overlay one'), /network with name one already exists/);
  t.regex(await docker(t, 'network create bridge'), /not permitted on predefined bridge network/);
  t.regex(await docker(t, 'network create -d host three'), /only one instance of "host" network/);
  t.is(
    await docker(t, 'network ls --filter type=custom --format {{.Name}}:{{.Scope}}'),
    'ingress:swarm\none:local\ntwo:swarm',
  );
});

test('a network is found only in its own scope', async (t) => {
  await docker(t, 'network create one');
  await docker(t, 'network create -d overlay two');
  const { socketPath } = t.context.host;
  const inspect = async (name: string, scope: string) =>
    (await httpJson(socketPath, 'GET', `/networks/${name}?scope=${scope}`)).status;
  for (const [name, own] of [
    ['one', 'local'],
    ['two', 'swarm'],
  ] as const) {
    for (const scope of ['local', 'swarm', 'global']) {
      t.is(await inspect(name, scope), scope === own ? 200 : 404, `${name} ${scope}`);
    }
  }
});

test('invalid network requests are rejected with the messages that clients expect', async (t) => {
  await docker(t, 'network create --subnet 10.9.0.0/24 back');
  for (const [line, words] of [
    ['--subnet 10.9.0.0/16 wide', /Pool overlaps with other one on this address space/],
    ['--subnet 10.9.1.1/24 odd', /invalid subnet 10.9.1.1\/24: it should be 10.9.1.0\/24/],
    ['-d macvlan -o parent=eth7 x', /parent interface eth7 does not exist/],
    ['-d macvlan x', /invalid value "" for option parent/],
    ['-d ipvlan -o parent=eth0 -o ipvlan_mode=l4 x', /invalid value "l4" .* use l2, l3, l3s/],
    ['-d other x', /could not find plugin other: use bridge, macvlan, ipvlan or overlay/],
    ['-o com.docker.network.bridge.enable_icc=perhaps x', /invalid value "perhaps"/],
    ['-o com.docker.network.bridge.inhibit_ipv4=true x', /not supported yet/],
    ['-o com.docker.network.bridge.gateway_mode_ipv4=open x', /invalid value "open"/],
    ['-o com.docker.network.bridge.gateway_mode_ipv6=isolated x', /only .* an internal network/],
    ['-o com.docker.network.bridge.trusted_host_interfaces=a,b x', /colon-separated list/],
  ] as const) {
    t.regex(await docker(t, `network create ${line}`), words, line);
  }
});

test('a bridge network whose subnet overlaps a route is created with a warning', async (t) => {
  const { host } = t.context;
  host.routes = ['10.0.0.0/16'];
  const spec = { Name: 'clash', IPAM: { Config: [{ Subnet: '10.0.2.0/24' }] } };
  const { status, json } = await httpJson(host.socketPath, 'POST', '/networks/create', spec);
  t.is(status, 201);
  t.regex(JSON.stringify(json), /10.0.2.0\/24 of network clash overlaps route 10.0.0.0\/16/);
});

test('networks that a stopped container joins or leaves apply at its next start', async (t) => {
  const { host } = t.context;
  const network = { mode: 'netns', path: '', endpoints: [] } as const;
  const config = containerConfig('true', {
    name: 'web',
    network,
    standalone: standalone('bridge'),
  });
  host.runtime.add(config, { status: 'exited' });
  await docker(t, 'network create back');
  const networks = async () => {
    const record = (await host.runtime.get(config.id))?.config.standalone;
    const { endpoints = [] } = (record && attachmentOf(requestOf(record), config)) ?? {};
    return endpoints.map(({ network, aliases }) => [network, ...(aliases ?? [])].join(' '));
  };
  t.is(await docker(t, 'network connect --alias db back web'), '');
  t.deepEqual(await networks(), ['bridge', 'back db']);
  t.regex(await docker(t, 'network connect back web'), /already exists in network back/);
  t.is(await docker(t, 'network disconnect bridge web'), '');
  t.deepEqual(await networks(), ['back db']);
  t.regex(await docker(t, 'network disconnect bridge web'), /is not connected to network bridge/);
  // Older Compose versions disconnect a new container from its only network, and then reconnect it with all of its
  // aliases.
  t.is(await docker(t, 'network disconnect back web'), '');
  t.deepEqual(JSON.parse(await docker(t, 'inspect web'))[0].NetworkSettings.Networks, {});
  t.regex(await docker(t, 'network disconnect back web'), /is not connected to network back/);
  t.is(await docker(t, 'network connect --alias sql back web'), '');
  t.deepEqual(await networks(), ['back sql']);
  t.regex(await docker(t, 'network connect host web'), /connected to host network/);
});

test('a network lists a running container and cannot be removed while it is attached', async (t) => {
  const { host } = t.context;
  await docker(t, 'network create back');
  await docker(t, 'network create idle');
  const config = containerConfig('true', { name: 'web', standalone: standalone('back') });
  host.runtime.add(config, { status: 'running' });
  const attachment = attachmentOf(requestOf(standalone('back')), config);
  if (attachment === undefined) throw new Error('it has networks');
  await host.networks.attach(attachment, AbortSignal.timeout(100_000));
  const [shown] = JSON.parse(await docker(t, 'network inspect back'));
  t.like(shown.Containers[config.id], { Name: 'web', IPv4Address: '172.18.0.2/16' });
  t.regex(await docker(t, 'network rm back'), /network back has active endpoints/);
  t.regex(await docker(t, 'network prune -f'), /idle$/);
  t.is(await docker(t, 'network disconnect back web'), '');
  t.is(await docker(t, 'network rm back'), 'back');
  const told = host.events
    .past()
    .flatMap(({ type, action, attributes }) =>
      type === 'network' ? [`${action} ${attributes.name ?? ''}`.trim()] : [],
    );
  t.deepEqual(told, [
    'create back',
    'create idle',
    'destroy idle',
    'prune',
    'disconnect back',
    'destroy back',
  ]);
});
