import test from 'ava';
import { isShoalError } from '../../../../shared/errors.ts';
import { parseDeviceMapping } from '../../../../shared/model/container/devices.ts';
import { noteText } from '../../../../shared/project/compose/check.ts';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { writeStack } from '../../../../shared/project/compose/write-stack.ts';
import { loadFiles, stackOf } from '../../../support/compose.ts';
import fc from '../../../support/properties.ts';

const fileOf = (keys: string, other = '') =>
  `services:\n  a: {image: a, ${keys}}\n  b: {image: b, ${other}}\nsecrets: {key: {external: true}}`;

function specOf(keys: string, other = '') {
  const [spec] = stackOf(fileOf(keys, other)).services;
  if (spec === undefined) throw new Error('no service');
  return spec;
}

function optionsOf(keys: string) {
  const labels = Object.entries(specOf(keys).TaskTemplate.ContainerSpec?.Labels ?? {});
  return labels
    .filter(([label]) => label.startsWith('shoal.'))
    .map(([label, value]) => `${label.slice('shoal.'.length)} ${value}`);
}

const portsOf = (keys: string, other = '') =>
  (specOf(keys, other).EndpointSpec?.Ports ?? []).map(
    ({ Name = '=*', PublishedPort = 0, PublishMode }) =>
      `${PublishMode} ${Name.split('=')[1]} ${PublishedPort}`,
  );

const reserving = (devices: string) =>
  `deploy: {resources: {reservations: {devices: [${devices}]}}}`;

const OPTIONS: readonly (readonly [keys: string, labels: readonly string[]])[] = [
  [
    'privileged: true, pid: host, ipc: host, cgroup: host',
    ['privileged true', 'pid host', 'ipc host', 'cgroup host'],
  ],
  ['privileged: false, ipc: private', []],
  [
    'devices: [/dev/dri, "/dev/a:/dev/b:r", a.com/b=c]',
    ['devices /dev/dri,/dev/a:/dev/b:r,a.com/b=c'],
  ],
  ['devices: [{source: /dev/a, target: /dev/b, permissions: rw}]', ['devices /dev/a:/dev/b:rw']],
  ['device_cgroup_rules: ["c 189:* rwm", "b 8:0 r"]', ['device-cgroup-rules c 189:* rwm,b 8:0 r']],
  ['gpus: all', ['gpus all']],
  ['gpus: [{driver: nvidia, device_ids: ["0", "3"]}]', ['gpus 0,3']],
  [reserving('{capabilities: [gpu]}'), ['gpus all']],
  [reserving('{driver: nvidia, count: all, capabilities: [compute]}'), ['gpus all']],
  [reserving('{capabilities: [gpu], count: 2}'), []],
  [
    reserving('{driver: cdi, device_ids: [nvidia.com/gpu=all], capabilities: [gpu]}'),
    ['devices nvidia.com/gpu=all'],
  ],
  ['network_mode: "service:b"', ['network-of shop_b']],
  [
    'secrets: [{source: key, x-env: [B, A]}, {source: key, target: /k, x-env: C}]',
    ['secret-env A=key,B=key,C=/k'],
  ],
];

const PORTS: readonly (readonly [keys: string, ports: readonly string[]])[] = [
  ['ports: ["127.0.0.1:80:80", "127.0.0.1::81"]', ['ingress 127.0.0.1 0', 'ingress 127.0.0.1 80']],
  ['ports: ["0.0.0.0:80:80", "[::]:80:80"]', ['ingress * 80']],
  ['ports: ["[0::1]:80:80", "127.0.0.1:80:80"]', ['host 127.0.0.1,::1 80']],
  ['ports: ["10.0.0.1:80-81:80-81/udp"]', ['host 10.0.0.1 80', 'host 10.0.0.1 81']],
  ['ports: [{host_ip: 127.0.0.1, published: 80, target: 80, mode: host}]', ['host 127.0.0.1 80']],
  ['ports: [{host_ip: "::1", published: 80, target: 80, mode: ingress}]', ['host ::1 80']],
  ['ports: ["127.0.0.1:80:80"], deploy: {endpoint_mode: dnsrr}', ['host 127.0.0.1 80']],
  ['ports: ["80:80"], network_mode: host', []],
];

for (const [keys, labels] of OPTIONS)
  test(`${keys} becomes container labels`, (t) => t.deepEqual(optionsOf(keys), labels));
for (const [keys, ports] of PORTS)
  test(`${keys} becomes ports`, (t) => t.deepEqual(portsOf(keys), ports));

test('127.0.0.1 is a host-mode port if another service has the number on another address', (t) => {
  t.deepEqual(portsOf('ports: ["127.0.0.1:80:80"]', 'ports: ["10.0.0.1:80:80"]'), [
    'host 127.0.0.1 80',
  ]);
});

test('a number of GPUs is a reservation', (t) => {
  t.deepEqual(specOf('gpus: [{count: 2}]').TaskTemplate.Resources?.Reservations, {
    GenericResources: [{ DiscreteResourceSpec: { Kind: 'cdi_gpu', Value: 2 } }],
  });
});

test('network_mode replaces the default network', (t) => {
  for (const [mode, Target] of [
    ['host', 'host'],
    ['none', 'none'],
    ['bridge', 'bridge'],
    ['service:b', 'none'],
  ]) {
    t.deepEqual(specOf(`network_mode: "${mode}"`).TaskTemplate.Networks, [{ Target }]);
  }
});

test('writeStack() writes a file that gives the same specs', (t) => {
  for (const [keys] of [...OPTIONS, ...PORTS]) {
    const { services } = stackOf(fileOf(keys));
    const taskOf = (specs: typeof services) =>
      specs.map(({ TaskTemplate, EndpointSpec }) => [TaskTemplate, EndpointSpec]);
    t.deepEqual(
      taskOf(stackOf(writeStack(services, 'shop', (id) => id)).services),
      taskOf(services),
      keys,
    );
  }
});

test('the Swarm meaning ignores the keys and warns about them', (t) => {
  const swarm = () => 'swarm' as const;
  const read = (keys: string) => {
    const { tree, notes } = loadFiles({ 'a.yaml': fileOf(keys) }, { meaningOf: swarm });
    return { services: readStack(tree, 'shop', swarm).services, notes: notes.map(noteText) };
  };
  const { services, notes } = read(
    'privileged: true, devices: [/dev/a], gpus: [{count: 1}], network_mode: host, ports: ["127.0.0.1:80:80"]',
  );
  t.deepEqual(services, read('ports: ["80:80"]').services);
  t.is(notes.filter((note) => note.endsWith('--accept-changes')).length, 5);
});

for (const [keys, message] of [
  ['devices: [dev/a]', /devices: expected SOURCE/],
  ['devices: ["/dev/a,/dev/b"]', /without commas/],
  ['device_cgroup_rules: [c 1:3]', /device_cgroup_rules: expected a rule/],
  ['cgroup: other', /expected host or private/],
  ['gpus: [{count: 1, device_ids: [a]}]', /cannot be combined/],
  [reserving('{capabilities: [tpu]}'), /the capability gpu/],
  ['network_mode: "service:c"', /"c" is not defined/],
  ['network_mode: "service:b", ports: [80]', /set it on service b instead/],
  ['network_mode: host, networks: [default]', /remove one of the two keys/],
  ['ports: ["127.0.0.256:80:80"]', /an IP address/],
  ['ports: [{host_ip: localhost, target: 80}]', /an IP address/],
  ['secrets: [{source: key, x-env: A=B}]', /the name of a variable/],
  ['secrets: [{source: key, x-env: "1 A"}]', /VARIABLE=TARGET/],
] as const) {
  test(`${keys} is rejected`, (t) => void t.throws(() => specOf(keys), { message }));
}

test('a device path can contain colons', (t) => {
  const source = '/dev/serial/by-path/pci-0000:00:14.0-usb-0:1:1.0';
  t.deepEqual(parseDeviceMapping(`${source}:/dev/zigbee:rw`), {
    source,
    target: '/dev/zigbee',
    access: 'rw',
  });
  t.deepEqual(parseDeviceMapping(source), { source, target: source, access: 'rwm' });
});

test('a port with any host address is rejected, or is restricted unless the address is a wildcard', (t) => {
  const part = fc.constantFrom('127', '0', '1', '.', '.0.0.', ':', '::', '[', ']', 'f', ',', ' ');
  fc.assert(
    fc.property(fc.array(part, { minLength: 1, maxLength: 6 }), (parts) => {
      const address = parts.join('');
      try {
        const [port = ''] = portsOf(`ports: [{host_ip: "${address}", published: 80, target: 80}]`);
        return port.includes('*') === !/[1-9f]/.test(address);
      } catch (error) {
        return isShoalError(error, 'invalid-argument');
      }
    }),
  );
  t.pass();
});
