import { spawnSync } from 'node:child_process';
import test from 'ava';
import { controlFixture } from '../../../../support/control.ts';
import { serviceFixture, storeObject } from '../../../../support/objects.ts';

const LIMIT = 128 * 1024;
const variable = (bytes: number) => `BIG=${'x'.repeat(bytes - 'BIG='.length)}`;
const running = (container: object) => ({ task: { container: { image: 'web', ...container } } });

test('the largest variable that the kernel can pass is accepted, and no larger one', async (t) => {
  const { createService } = await controlFixture();
  const env = { BIG: variable(LIMIT - 1).slice('BIG='.length) };
  t.is(spawnSync('/bin/true', { env }).status, 0);
  await createService({ name: 'fits', ...running({ env: [variable(LIMIT - 1)] }) });
  for (const [spec, message] of [
    [running({ env: [variable(LIMIT)] }), /^ContainerSpec: env: the variable BIG has 131072 bytes/],
    [running({ env: [`BIG=${'é'.repeat(LIMIT / 2)}`] }), /BIG has 131076 bytes/],
    [running({ env: [variable(3_000_000)] }), /BIG has 3000000 bytes, .* as a file/],
    [running({ args: ['x'.repeat(LIMIT)] }), /^ContainerSpec: an argument has 131072 bytes/],
  ] as const) {
    await t.throwsAsync(createService({ name: 'web', ...spec }), { message });
  }
});

test('a secret must be a valid variable only if it is used as one', async (t) => {
  const { createService, control } = await controlFixture();
  const using = async (name: string, data: Buffer) => {
    const labels = { 'shoal.secret-env': `KEY=${name}` };
    await control.create({ object: storeObject('secret', { spec: { name, data } }) });
    return createService({ name, ...running({ labels, secrets: [{ secretName: name }] }) });
  };
  await using('fits', Buffer.alloc(LIMIT - 'KEY='.length - 1, 'x'));
  await t.throwsAsync(using('large', Buffer.alloc(LIMIT - 'KEY='.length, 'x')), {
    message: /the secret large cannot be the variable KEY, because it exceeds the limit of 128 KiB/,
  });
  await t.throwsAsync(using('binary', Buffer.from([1, 0, 2])), {
    message: /the secret binary cannot be the variable KEY, because it contains a zero byte/,
  });
  await createService({ name: 'file', ...running({ secrets: [{ secretName: 'binary' }] }) });
});

test('a service that already has a variable that is too large can still be updated', async (t) => {
  const spec = { name: 'web', ...running({ env: [variable(LIMIT)] }) };
  const { updateService, service } = await controlFixture({ service: [serviceFixture({ spec })] });
  const { meta } = await service('web');
  await t.notThrowsAsync(updateService('web', meta?.version, { ...spec, labels: { team: 'a' } }));
});
