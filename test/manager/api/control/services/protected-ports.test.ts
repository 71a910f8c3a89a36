import test from 'ava';
import type { PortConfig } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { controlFixture } from '../../../../support/control.ts';
import { nodeFixture, serviceFixture } from '../../../../support/objects.ts';

const node = (hostname: string, sshPort?: number) => {
  const socket = { protocol: 'tcp', address: '0.0.0.0' };
  const sockets = [
    { ...socket, port: sshPort ?? 0, program: 'sshd', role: 'ssh' },
    { ...socket, port: 2376, program: 'shoald', role: 'shoal' },
    { ...socket, port: 80, program: 'nginx' },
  ];
  const listeners = sshPort === undefined ? undefined : { sockets };
  return nodeFixture({ id: hostname, description: { hostname, imagePort: 17_947, listeners } });
};
const publishing = (publishedPort: number, more: Partial<PortConfig> = {}) => ({
  name: `port-${publishedPort}`,
  endpoint: { ports: [{ publishedPort, targetPort: 22, ...more }] },
});

test('the ports of SSH and Shoal cannot be published, but those of other programs can', async (t) => {
  const { createService } = await controlFixture({ node: [node('h1', 22), node('h2', 2200)] });
  for (const [spec, message] of [
    [publishing(22), /^port 22\/tcp is already in use by sshd on node h1, and is reserved for SSH/],
    [publishing(2200, { publishMode: 'host' }), /by sshd on node h2, and is reserved for SSH/],
    [publishing(2376), /by shoald on node h1 and 1 other node, and is reserved for Shoal/],
    [publishing(2377), /^port 2377\/tcp is reserved for Shoal/],
    [publishing(17_947), /reserved for Shoal/],
    [publishing(4789, { protocol: 'udp' }), /^port 4789\/udp is reserved for Shoal/],
  ] as const) {
    await t.throwsAsync(createService(spec), { message });
  }
  for (const spec of [publishing(80), publishing(4789), publishing(22, { protocol: 'udp' })])
    await createService(spec);
});

test('port 22 is free once every node reports SSH on another port', async (t) => {
  const mixed = await controlFixture({ node: [node('h1', 2200), node('old')] });
  await t.throwsAsync(mixed.createService(publishing(22)), {
    message: /^port 22\/tcp is reserved for SSH, because node old reports no other SSH port/,
  });
  const moved = await controlFixture({ node: [node('h1', 2200), node('h2', 2200)] });
  await t.notThrowsAsync(moved.createService(publishing(22)));
});

test('a service keeps a protected port in updates and rollbacks, but cannot add it again', async (t) => {
  const task = { container: { image: 'git:1' } };
  const git = (port: number) => ({
    ...publishing(port, { protocol: 'tcp', publishMode: 'ingress' }),
    name: 'git',
    task,
  });
  const { service, updateService } = await controlFixture({
    node: [node('h1', 22)],
    service: [serviceFixture({ spec: git(22) })],
  });
  const update = async (spec: object, rollback = false) =>
    updateService('git', (await service('git')).meta?.version, spec, { rollback });
  await update({ ...git(22), labels: { team: 'a' } });
  await update(git(2222));
  await t.throwsAsync(update(git(22)), { message: /reserved for SSH/ });
  await update({ name: 'git' }, true);
  t.is((await service('git')).spec?.endpoint?.ports[0]?.publishedPort, 22);
});
