import test from 'ava';
import { ContainerSpec, PreStartStep } from '../../../../shared/gen/shoal/v1/objects.ts';
import { stepContainerSpec } from '../../../../shared/model/service/pre-start.ts';

const image = `shop/web:2@sha256:${'a'.repeat(64)}`;
const service = ContainerSpec.fromPartial({
  image,
  registryAuth: 'login',
  command: ['entry'],
  args: ['serve'],
  env: ['A=1', 'B=2'],
  dir: '/app',
  user: 'app',
  hostname: 'web',
  labels: { 'traefik.enable': 'true', 'shoal.secret-env': 'KEY=key' },
  healthcheck: { test: ['CMD', 'check'] },
  secrets: [{ secretName: 'key' }],
  configs: [{ configName: 'settings' }],
  mounts: [{ source: 'data', target: '/data' }],
});
const { secrets, configs, mounts } = service;
const inherited = { secrets, configs, mounts, hostname: '', healthcheck: { test: ['NONE'] } };

for (const [step, expected] of [
  [{ args: ['m'] }, { image, registryAuth: 'login', command: ['entry'], args: ['m'], user: 'app' }],
  [{ image: 'tool' }, { registryAuth: '', command: [], args: [], user: '', dir: '/app' }],
  [{ image: 'shop/web:1' }, { image: 'shop/web:1', registryAuth: 'login' }],
  [{ image: 'shop/web:2' }, { image, user: '', command: ['entry'] }],
  [{ image: 'shop/web:2', user: 'app' }, { user: 'app' }],
  [{ env: ['B=3', 'C'] }, { env: ['A=1', 'B=3', 'C'] }],
  [
    { command: ['sh'], dir: '/', user: 'root' },
    { command: ['sh'], dir: '/', user: 'root' },
  ],
  [{ privileged: true }, { labels: { 'shoal.secret-env': 'KEY=key', 'shoal.privileged': 'true' } }],
  [{}, { labels: { 'shoal.secret-env': 'KEY=key' } }],
] satisfies [Partial<PreStartStep>, Partial<ContainerSpec>][]) {
  test(`stepContainerSpec() applies ${JSON.stringify(step)}`, (t) => {
    const spec = stepContainerSpec(service, PreStartStep.fromPartial(step));
    t.like(spec, inherited);
    t.deepEqual<unknown, unknown>(spec, { ...spec, ...expected });
  });
}
