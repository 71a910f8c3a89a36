// Values that Compose gives a meaning which their spelling does not show.

import test from 'ava';
import { activeProfiles } from '../../../../shared/project/compose/profiles.ts';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { loadFiles, stackOf } from '../../../support/compose.ts';

for (const [given, listed, expected] of [
  [[], undefined, 'web store'],
  [[], '', 'web store'],
  [[], 'other', 'web other'],
  [[], 'other,', 'web store other'],
  [['other'], undefined, 'web other'],
  [['store'], '', 'web store'],
  [['other', ''], undefined, 'web store other'],
] as const) {
  test(`the profiles ${JSON.stringify(given)} with COMPOSE_PROFILES=${listed} enable ${expected}`, (t) => {
    const file = `services:
      web: {image: a}
      store: {image: a, profiles: ["", store]}
      other: {image: a, profiles: [other]}`;
    const profiles = activeProfiles(given, { COMPOSE_PROFILES: listed });
    const { tree } = loadFiles({ 'a.yaml': file }, { profiles });
    t.is(Object.keys(tree.services ?? {}).join(' '), expected);
  });
}

for (const key of ['environment', 'labels', 'sysctls', 'profiles', 'depends_on', 'env_file']) {
  test(`a mapping in the list ${key} is refused with its line, also in an override`, (t) => {
    const files = {
      'a.yaml': `services:\n  web:\n    image: a\n    ${key}:\n      - KEY: hunter\n`,
      'base.yaml': `services: {web: {image: a, ${key}: []}}`,
    };
    for (const roots of [['a.yaml'], ['base.yaml', 'a.yaml']]) {
      const { message } = t.throws(() => loadFiles(files, { roots }));
      t.regex(message, /^a\.yaml:5: .*is a mapping: expected a string/);
      t.notRegex(message, /\[object|hunter/);
    }
  });
}

function clientOf(keys: string) {
  const file = `
    volumes: {data: }
    services:
      idle: {image: a, container_name: tunnel, profiles: [idle]}
      vpn: {image: a, container_name: tunnel, volumes: ["data:/data"]}
      tor: {image: a}
      client: {image: a, ${keys}}`;
  const loaded = loadFiles({ 'a.yaml': file }, { variables: { COMPOSE_PROJECT_NAME: 'shop' } });
  const { services } = loaded.reading(() => readStack(loaded.tree, 'shop'));
  return { container: services.at(-1)?.TaskTemplate.ContainerSpec, notes: loaded.notes };
}

test('a container of the file stands for its service', (t) => {
  for (const [name, owner] of [
    ['tunnel', 'shop_vpn'],
    ['shop-tor-1', 'shop_tor'],
  ]) {
    const { container, notes } = clientOf(`network_mode: "container:${name}"`);
    t.is(container?.Labels?.['shoal.network-of'], owner);
    t.deepEqual(notes, []);
  }
  t.like(clientOf('volumes_from: ["container:tunnel:ro"]').container?.Mounts, [
    { Source: 'shop_data', ReadOnly: true },
  ]);
});

test('a service does not get its own network in place of an unknown container', (t) => {
  t.throws(() => clientOf('network_mode: "container:elsewhere"'), {
    message: /^a\.yaml:7: services\.client\.network_mode: container:elsewhere names no container/,
  });
});

for (const [volume, expected] of [
  [{ driver_opts: { type: '', o: '', device: '' } }, undefined],
  [{ driver_opts: { type: '', o: 'addr=', device: '', size: '0' } }, undefined],
  [{ driver: 'local', driver_opts: { type: '', device: '' } }, { Name: 'local' }],
  [
    { driver_opts: { type: '', o: 'bind', device: '/srv' } },
    { Options: { type: 'none', o: 'bind', device: '/srv' } },
  ],
  [{ driver_opts: { type: 'nfs', device: '' } }, { Options: { type: 'nfs', device: '' } }],
  [
    { driver: 'other', driver_opts: { type: '', device: '' } },
    { Name: 'other', Options: { type: '', device: '' } },
  ],
] as const) {
  test(`the volume ${JSON.stringify(volume)} keeps only the options with an effect`, (t) => {
    const services = { web: { image: 'a', volumes: ['files:/files'] } };
    const [web] = stackOf({ services, volumes: { files: volume } }).services;
    const [mount] = web?.TaskTemplate.ContainerSpec?.Mounts ?? [];
    t.deepEqual(mount?.VolumeOptions?.DriverConfig, expected);
  });
}
