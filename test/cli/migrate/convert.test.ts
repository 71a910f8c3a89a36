import test from 'ava';
import { canonical } from '../../../cli/migrate/canonical.ts';
import { convertContainer } from '../../../cli/migrate/convert-container.ts';
import { convertNetwork } from '../../../cli/migrate/convert-network.ts';
import { convertService, localVolumes } from '../../../cli/migrate/convert-service.ts';
import { groupsOf } from '../../../cli/migrate/groups.ts';
import {
  isMeantToRun,
  previousStateOf,
  restartedSpec,
  stoppedSpec,
} from '../../../cli/migrate/labels.ts';
import { MIGRATE_SOURCE_LABEL } from '../../../shared/labels/names.ts';
import { container, network, OLD, service, volumeMount } from './snapshots.ts';

const HOST = { hostname: 'h1', containers: [], networks: [], securityOptions: [] };
const NAMES = {
  networks: new Map([['net1', 'front']]),
  nodes: new Map([['n2', 'h2']]),
  here: new Set(['h1', 'h2']),
};

test('a converted service refers to other objects by name', (t) => {
  const { Spec } = service(
    'api',
    {
      Secrets: [
        {
          SecretID: 's1',
          SecretName: 'key',
          File: { Name: 'key', UID: '0', GID: '0', Mode: 0o444 },
        },
      ],
      Configs: [{ ConfigID: 'c1', ConfigName: 'conf' }],
    },
    {
      TaskTemplate: {
        Networks: [{ Target: 'net1' }],
        Placement: { Constraints: ['node.id == n2', 'node.id!=n9'] },
      },
    },
  );
  const { body, problems, notes } = convertService(Spec, NAMES, 'd1');
  t.deepEqual([problems, notes], [[], []]);
  t.deepEqual(body.Labels, { [MIGRATE_SOURCE_LABEL]: 'd1' });
  t.deepEqual(body.TaskTemplate, {
    ContainerSpec: {
      Image: 'web:1',
      Secrets: [{ SecretName: 'key', File: { Name: 'key', UID: '0', GID: '0', Mode: 0o444 } }],
      Configs: [{ ConfigName: 'conf' }],
    },
    Networks: [{ Target: 'front' }],
    Placement: { Constraints: ['node.hostname==h2', 'node.id!=n9'] },
  });
});

test('a converted service can use the "bridge" network, alone or with other networks', (t) => {
  const problemsOf = (...names: readonly string[]) => {
    const Networks = names.map((Target) => ({ Target }));
    const { Spec } = service('web', {}, { TaskTemplate: { Networks } });
    return convertService(Spec, NAMES, 'd1').problems;
  };
  t.deepEqual(problemsOf('bridge'), []);
  t.deepEqual(problemsOf('bridge', 'net1'), []);
});

for (const [what, spec, hosts, constraints] of [
  ['its volume is on one host', {}, ['h2'], ['node.hostname==h2']],
  ['several hosts have the volume', {}, ['h1', 'h2'], undefined],
  ['the cluster has one host', {}, undefined, undefined],
  ['the host is not in the new cluster', {}, ['h9'], undefined],
  [
    'its constraints already select a node',
    { TaskTemplate: { Placement: { Constraints: ['node.hostname == h2'] } } },
    ['h2'],
    ['node.hostname == h2'],
  ],
] as const) {
  test(`a service is constrained to its volume's node only if necessary: ${what}`, (t) => {
    const { Spec } = service('db', volumeMount('data'), spec);
    const { body } = convertService(Spec, NAMES, 'd1', hosts);
    t.deepEqual(body.TaskTemplate.Placement?.Constraints, constraints);
  });
}

for (const [what, spec] of [
  ['replicated', { Mode: { Replicated: { Replicas: 3 } } }],
  [
    'global',
    { Mode: { Global: {} }, TaskTemplate: { Placement: { Constraints: ['node.role==worker'] } } },
  ],
] as const) {
  test(`restarting a stopped service restores its original spec: ${what}`, (t) => {
    const { Spec } = service('web', {}, spec);
    const still = stoppedSpec(Spec, ['h1']);
    t.false(isMeantToRun({ Spec: still }));
    t.deepEqual(previousStateOf(still)?.hosts, ['h1']);
    t.deepEqual(stoppedSpec(still, []), still);
    t.deepEqual(restartedSpec(still), Spec);
  });
}

for (const [what, given, sharesHost, expected] of [
  ['a subnet from the default pools is reallocated', {}, false, undefined],
  [
    'an explicitly requested subnet is kept',
    { IPAM: { Config: [{ Subnet: '172.30.0.0/24' }] } },
    false,
    [{ Subnet: '172.30.0.0/24' }],
  ],
  [
    'a subnet with a non-default size is kept',
    { IPAM: { Config: [{ Subnet: '10.0.0.0/16' }] } },
    false,
    [{ Subnet: '10.0.0.0/16' }],
  ],
  [
    'a bridge subnet is kept on another host',
    { Driver: 'bridge', Scope: 'local', IPAM: { Config: [{ Subnet: '172.18.0.0/16' }] } },
    false,
    [{ Subnet: '172.18.0.0/16' }],
  ],
  [
    'a bridge subnet is not reused on the same host',
    { Driver: 'bridge', Scope: 'local', IPAM: { Config: [{ Subnet: '172.18.0.0/16' }] } },
    true,
    undefined,
  ],
] as const) {
  test(`network subnet conversion: ${what}`, (t) => {
    const { body } = convertNetwork(network('front', given), OLD.pools, sharesHost);
    const { IPAM, Options } = body as { IPAM?: { Config: unknown }; Options: object };
    t.deepEqual(IPAM?.Config, expected);
    t.deepEqual(Options, {});
  });
}

test('a converted container keeps its anonymous volumes and drops values that Docker generated', (t) => {
  const old = container(
    'app',
    {
      Mounts: [
        { Type: 'volume', Name: 'named', Destination: '/named', RW: true },
        { Type: 'volume', Name: 'f00', Destination: '/declared', RW: true },
        { Type: 'bind', Destination: '/etc/app' },
      ],
      NetworkSettings: {
        Networks: {
          front: {
            Aliases: ['api', 'app-00000000'],
            IPAMConfig: { IPv4Address: '172.30.0.9' },
          },
        },
      },
    },
    {
      NetworkMode: 'front',
      Binds: ['named:/named', '/etc/app:/etc/app:ro'],
      Runtime: 'runc',
      MaskedPaths: ['/proc/kcore'],
      Links: ['/db:/app/store'],
      PidMode: 'container:id-of-db',
      RestartPolicy: { Name: 'always' },
    },
  );
  const host = (keepsSubnet: boolean) => ({
    ...HOST,
    containers: [container('db', { Id: 'id-of-db' })],
    networks: [{ id: 'n', name: 'front', driver: 'bridge', keepsSubnet }],
  });
  const there = convertContainer(old, 'web:1', host(true));
  t.is(there.name, 'app');
  t.deepEqual(there.body, {
    Image: 'web:1',
    Hostname: 'app-00000000',
    Entrypoint: [''],
    Labels: { [MIGRATE_SOURCE_LABEL]: old.Id },
    HostConfig: {
      NetworkMode: 'front',
      Binds: ['named:/named', '/etc/app:/etc/app:ro'],
      Mounts: [
        {
          Type: 'volume',
          Source: 'f00',
          Target: '/declared',
          ReadOnly: false,
          VolumeOptions: { NoCopy: true },
        },
      ],
      MaskedPaths: ['/proc/kcore'],
      Links: ['db:store'],
      VolumesFrom: [],
      PidMode: 'container:db',
      IpcMode: '',
      Runtime: '',
      ContainerIDFile: '',
      RestartPolicy: { Name: 'always' },
    },
    NetworkingConfig: {
      EndpointsConfig: {
        front: { Aliases: ['api'], IPAMConfig: { IPv4Address: '172.30.0.9' } },
      },
    },
  });
  const { notes } = convertContainer(old, 'web:1', host(false));
  t.deepEqual(notes, [
    'will not keep the address 172.30.0.9, because network front gets a different subnet',
  ]);
});

test('canonical() ignores key order and empty values', (t) => {
  const one = { Env: ['A', ''], Name: 'web', Labels: {}, Mode: { Replicated: { Replicas: 0 } } };
  const two = { ...one, Labels: null, Placement: { Constraints: [] }, Name: 'web' };
  t.not(canonical(one), canonical({ ...one, Mode: { Global: {} } }));
  t.is(canonical(one), canonical(two));
  t.not(canonical(one), canonical({ ...one, Name: 'api' }));
  t.not(canonical(one), canonical({ ...one, Env: ['', 'A'] }));
});

test('groupsOf() groups items that share a resource, transitively and in dependency order', (t) => {
  const all = [
    { name: 'a', shares: ['v1', 'c'] },
    { name: 'b', shares: ['v2'] },
    { name: 'c', shares: ['v3'] },
    { name: 'd', shares: ['v3', 'v2'] },
    { name: 'e', shares: [] },
  ];
  const names = groupsOf(all).map((group) => group.map(({ name }) => name).join(''));
  t.deepEqual(
    names.map((text) => [...text].sort().join('')),
    ['abcd', 'e'],
  );
  t.true((names[0] ?? '').indexOf('c') < (names[0] ?? '').indexOf('a'));
});

test('a container keeps its explicit hostname and the daemon defaults that inspect omits', (t) => {
  const bodyOf = (Hostname: string, NetworkMode: string) =>
    convertContainer(
      container('a', { Config: { Image: 'web:1', Hostname } }, { NetworkMode }),
      'web:1',
      {
        ...HOST,
        securityOptions: ['name=no-new-privileges'],
      },
    ).body;
  t.like(bodyOf('own', 'host'), {
    Hostname: 'own',
    HostConfig: { SecurityOpt: ['no-new-privileges'] },
  });
  t.like(bodyOf('h1', 'host'), { Hostname: '' });
  t.like(bodyOf('other', 'container:b'), { Hostname: '', ExposedPorts: {} });
  t.like(bodyOf('own', 'left-since'), { HostConfig: { NetworkMode: 'bridge' } });
});

test('localVolumes() finds the volumes that match a templated mount source', (t) => {
  const { Spec } = service('db', volumeMount('{{.Service.Name}}.{{.Task.Slot}}'));
  t.deepEqual(localVolumes(Spec, ['db.1', 'db.12', 'dbx1', 'db.old', 'web.1']).slice(1), [
    'db.1',
    'db.12',
  ]);
});
