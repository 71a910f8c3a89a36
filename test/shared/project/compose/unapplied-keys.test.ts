import { readFileSync } from 'node:fs';
import test from 'ava';
import { noteText } from '../../../../shared/project/compose/check.ts';
import { COMPOSE } from '../../../../shared/project/compose/schema.ts';
import type { Shape } from '../../../../shared/project/compose/shape.ts';
import { UNAPPLIED_KEYS } from '../../../../shared/project/compose/unapplied-keys.ts';
import { loadFiles } from '../../../support/compose.ts';

type Result = 'refused' | 'noted' | 'applied';

const notesOf = (keys: string, rest = '') =>
  loadFiles({
    'a.yaml': `services:\n  a: {image: x, ${keys}}\n  b: {image: x}\n  c: {image: x, volumes: [/tmp:/x]}\n${rest}`,
  }).notes.map((note) => ({ ...note, result: note.refuses ? 'refused' : 'noted' }));

const bridge = (option: string) =>
  `networks: {default: {driver_opts: {com.docker.network.bridge.${option}}}}`;
const TWO_NETWORKS = 'networks: {n: {}, m: {}}';

for (const [keys, result, rest] of [
  ['runtime: runsc', 'refused'],
  ['runtime: io.containerd.wasmedge.v1', 'refused'],
  ['runtime: runc', 'applied'],
  ['runtime: "$UNSET"', 'applied'],
  ['runtime: nvidia', 'refused'],
  ['runtime: nvidia, gpus: all', 'applied'],
  ['runtime: nvidia, gpus: [{count: 1}]', 'applied'],
  ['userns_mode: keep-id', 'refused'],
  ['userns_mode: host', 'applied'],
  ['security_opt: [no-new-privileges, apparmor=strict]', 'refused'],
  ['security_opt: ["apparmor:unconfined"]', 'applied'],
  ['pid: "service:b"', 'refused'],
  ['pid: host, ipc: shareable', 'applied'],
  ['ipc: none', 'refused'],
  ['uts: host', 'refused'],
  ['network_mode: vpn', 'refused'],
  ['network_mode: "service:b"', 'applied'],
  ['pre_stop: [{command: a}, {command: b, user: 0}]', 'refused'],
  ['user: app, pre_stop: [{command: a, user: app, privileged: false}]', 'applied'],
  ['pre_stop: [{command: a, privileged: true}]', 'refused'],
  ['tty: true', 'refused', bridge('enable_icc: "false"')],
  ['tty: true', 'applied', bridge('enable_icc: "true"')],
  ['tty: true', 'refused', bridge('enable_ip_masquerade: 0')],
  ['tty: true', 'refused', bridge('host_binding_ipv4: 127.0.0.1')],
  ['tty: true', 'applied', bridge('host_binding_ipv4: 0.0.0.0')],
  ['tty: true', 'refused', 'networks: {default: {enable_ipv4: false}}'],
  ['tty: true', 'applied', 'networks: {default: {enable_ipv4: true}}'],
  ['cpuset: "0-1"', 'refused'],
  ['cpuset: "0"', 'refused'],
  ['cpuset: ""', 'applied'],
  ['cpu_rt_runtime: 0', 'applied'],
  ['storage_opt: {size: 1g}', 'refused'],
  ['post_start: [{command: warm-up}]', 'refused'],
  ['post_start: []', 'applied'],
  ['entrypoint: []', 'refused'],
  ['entrypoint: [], command: serve', 'applied'],
  ['pull_policy: alway', 'refused'],
  ['use_api_socket: true', 'refused'],
  ['use_api_socket: false', 'applied'],
  ['links: ["b:c"]', 'refused'],
  ['links: ["b:db"]', 'applied'],
  ['external_links: ["legacy:db"]', 'refused'],
  ['external_links: [legacy]', 'noted'],
  ['volumes_from: ["container:legacy"]', 'refused'],
  ['volumes_from: [b]', 'refused'],
  ['volumes_from: [c]', 'applied'],
  ['networks: {n: {gw_priority: 1}, m: {}}', 'refused', TWO_NETWORKS],
  ['networks: {n: {gw_priority: 1}}', 'applied', TWO_NETWORKS],
  ['networks: {n: {ipv4_address: 10.1.0.5}}', 'noted', TWO_NETWORKS],
  ['networks: {n: {ipv4_address: 10.1.0.5}}', 'refused', 'networks: {n: {driver: macvlan}}'],
  ['develop: {watch: []}', 'noted'],
  ['depends_on: {b: {condition: service_started, restart: true}}', 'noted'],
  ['environment: {runtime: runsc}, labels: {cpuset: "1"}', 'applied'],
] satisfies [string, Result, string?][]) {
  test(`${[keys, rest ?? []].flat().join(' with ')} is ${result}`, (t) => {
    t.deepEqual(
      notesOf(keys, rest).map((note) => note.result),
      result === 'applied' ? [] : [result],
    );
  });
}

test('a refusal names its line and its remedy, once for a section that services share', (t) => {
  const file = 'x-gpu: &gpu\n  image: x\n  runtime: nvidia\nservices: {a: *gpu, b: *gpu}';
  t.deepEqual(loadFiles({ 'a.yaml': file }).notes.map(noteText), [
    'a.yaml:3: services.a.runtime cannot be applied: replace it with "gpus: all"',
  ]);
});

test('a service in an inactive profile refuses nothing', (t) => {
  t.deepEqual(notesOf('runtime: runsc, profiles: [sandbox]'), []);
});

test('the table classifies every key that the schema marks as unapplied', (t) => {
  const marked = (shape: Shape, path: string): string[] => {
    if (shape.kind === 'unapplied') return [path.slice(1)];
    if (shape.kind === 'by-meaning') return marked(shape.compose, path);
    if (shape.kind === 'either') return shape.of.flatMap((each) => marked(each, path));
    if (shape.kind === 'list') return marked(shape.of, `${path}[]`);
    if (shape.kind === 'map') return marked(shape.of, `${path}.*`);
    if (shape.kind !== 'keys') return [];
    return Object.entries(shape.keys).flatMap(([key, each]) => marked(each, `${path}.${key}`));
  };
  const paths = marked(COMPOSE, '');
  t.true(paths.includes('services.*.runtime'));
  t.deepEqual(
    paths.filter((path) => !(path in UNAPPLIED_KEYS)),
    [],
  );
});

test('the manual lists every key of the table', (t) => {
  const page = readFileSync(
    new URL('../../../../docs/reference/compose.md', import.meta.url),
    'utf8',
  );
  const [section = ''] = /## Keys that are not applied.*?\n## /s.exec(page) ?? [];
  const keys = Object.keys(UNAPPLIED_KEYS).map((path) => path.replace(/.*\.|\[\]$/g, ''));
  t.deepEqual(
    keys.filter((key) => !new RegExp(`[\`.]${key}[\`:]`).test(section)),
    [],
  );
});
