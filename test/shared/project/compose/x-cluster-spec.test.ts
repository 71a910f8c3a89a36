import test from 'ava';
import { parseYaml, yamlText } from '../../../../shared/project/compose/io/yaml.ts';
import { loadCompose } from '../../../../shared/project/compose/load.ts';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { writeStack } from '../../../../shared/project/compose/write-stack.ts';
import { stepsBetween } from '../../../../shared/project/steps/steps.ts';
import { volumeSteps } from '../../../../shared/project/steps/volume-steps.ts';

const FILE = `
services:
  db:
    image: db:1
    volumes: [pg:/pg, files:/files, {type: cluster, source: "group:g", target: /g}, other:/other]
volumes:
  pg: {driver: replicated, driver_opts: {size: 1G}}
  files:
    driver: disk
    driver_opts: {tier: fast}
    x-cluster-spec:
      access_mode: {scope: multi, sharing: all, mount_volume: {fs_type: xfs}}
      accessibility_requirements: {requisite: [{segments: {zone: a}}]}
      capacity_range: {required_bytes: 2G, limit_bytes: 8G}
      secrets: [{key: k, secret: login}]
  member: {driver: disk, x-cluster-spec: {group: g, access_mode: {block_volume: {}}}}
  unused: {driver: replicated}
  other: {external: true}
`;

function read(text: string) {
  const refuse = (): never => {
    throw new Error('the file refers to nothing else');
  };
  const files = { parse: refuse, text: refuse };
  const options = { variables: {}, profiles: [], files, unset: refuse };
  return readStack(loadCompose([parseYaml(text)], options).tree, 'shop');
}

const planWith = (from: string, to: string) =>
  volumeSteps(read(FILE.replace(from, to)).volumes, read(FILE).volumes);

test('a stack creates the cluster volumes that its services mount', (t) => {
  const { services, volumes } = read(FILE);
  t.deepEqual(
    volumeSteps(volumes, []).steps.map(({ kind, name }) => `${kind} ${name}`),
    ['create-volume shop_pg', 'create-volume shop_files', 'create-volume shop_member'],
  );
  t.like(services[0]?.TaskTemplate.ContainerSpec?.Mounts, [
    { Type: 'volume', Source: 'shop_pg', VolumeOptions: { DriverConfig: { Name: 'replicated' } } },
    { Type: 'cluster', Source: 'shop_files' },
    { Type: 'cluster', Source: 'group:g' },
    { Type: 'volume', Source: 'other' },
  ]);
});

test('an exported stack has the same services and volumes', (t) => {
  const stack = read(FILE);
  const again = read(yamlText(writeStack(stack.services, 'shop', (id) => id, stack.volumes)));
  t.deepEqual(again.services, stack.services);
  const specs = [again, stack].map(({ volumes }) => volumes.map((each) => each.ClusterVolumeSpec));
  t.deepEqual(specs[0], specs[1]);
  t.deepEqual(volumeSteps(again.volumes, stack.volumes), { steps: [], notes: [] });
});

test('a larger size expands the volume without updating its service', (t) => {
  t.deepEqual(planWith('1G', '3G').steps, [
    { kind: 'expand-volume', name: 'shop_pg', bytes: 3 * 2 ** 30 },
  ]);
  t.deepEqual(
    stepsBetween(read(FILE), read(FILE.replace('1G', '3G')), new Set(['shop_default'])),
    [],
  );
});

test('no other change of an existing volume is applied or ignored silently', (t) => {
  t.like(planWith('2G', '1G'), {
    notes: ['volume shop_files keeps its size of 2GiB: volumes cannot shrink'],
  });
  t.regex(planWith('group: g,', 'group: g, availability: drain,').notes.join(), /keeps its labels/);
  for (const [from, to, message] of [
    ['tier: fast', 'tier: slow', /driver_opts.tier/],
    ['scope: multi', 'scope: single', /changed: scope/],
    ['zone: a', 'zone: b', /changed: requisite/],
    ['block_volume', 'mount_volume', /changed: block_volume/],
    ['limit_bytes', 'limit_byts', /did you mean "limit_bytes"/],
  ] as const) {
    t.throws(() => planWith(from, to), { message });
  }
});
