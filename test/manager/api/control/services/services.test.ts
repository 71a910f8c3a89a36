import test from 'ava';
import { createAction, updateAction } from '../../../../../manager/store/tables.ts';
import { isShoalError } from '../../../../../shared/errors.ts';
import {
  type Service,
  ServiceSpec,
  TaskState,
} from '../../../../../shared/gen/shoal/v1/objects.ts';
import { controlFixture, idOf } from '../../../../support/control.ts';
import { networkFixture, storeObject, taskOf } from '../../../../support/objects.ts';

const image = (name: string) => ({ task: { container: { image: name } } });

test('a service is created, read by id, name and prefix, and removed', async (t) => {
  const { createService, service, remove, store } = await controlFixture();
  const id = await createService({ name: 'web' });
  t.is((await service('web')).id, id);
  t.is((await service(id.slice(0, 12))).spec?.name, 'web');
  t.is((await service(id)).specVersion, 1);
  await remove('service', 'web');
  t.is(store.count('service'), 0);
  const error = await t.throwsAsync(service('web'), { message: 'service web not found' });
  t.true(isShoalError(error, 'not-found'));
  await t.throwsAsync(remove('service', 'web'), { message: 'service web not found' });
});

test('reads wait for the leader unless stale reads are allowed', async (t) => {
  const { control, createService, consensus } = await controlFixture();
  await createService();
  t.is(consensus.barriers, 0);
  await control.get({ kind: 'service', id: 'web', stale: false });
  t.is(consensus.barriers, 1);
  await control.get({ kind: 'service', id: 'web', stale: true });
  t.is(consensus.barriers, 1);
  await control.getCluster();
  t.is(consensus.barriers, 2);
  await control.getCluster({ stale: true });
  t.is(consensus.barriers, 2);
});

test("a duplicate name is rejected with Swarm's message, even for concurrent requests", async (t) => {
  const { createService, store } = await controlFixture();
  const outcomes = await Promise.allSettled([createService(), createService()]);
  t.deepEqual(outcomes.map(({ status }) => status).sort(), ['fulfilled', 'rejected']);
  const error = await t.throwsAsync(createService(), {
    message: 'name conflicts with an existing object: service web already exists',
  });
  t.true(isShoalError(error, 'already-exists'));
  t.is(store.count('service'), 1);
});

test('a network policy must be valid', async (t) => {
  const { createService, store } = await controlFixture();
  await t.throwsAsync(createService({ name: 'db', labels: { 'shoal.allow-from': 'a b' } }), {
    message: /"a b" is not a valid service name/,
  });
  t.is(store.count('service'), 0);
});

test('a service without a name gets a generated one', async (t) => {
  const { createService, service } = await controlFixture();
  const id = await createService({ name: '' });
  t.is((await service(id)).spec?.name, `service-${id.slice(-8)}`);
});

test('when two clients update the same version, one is out of sequence', async (t) => {
  const { createService, service, updateService } = await controlFixture();
  const id = await createService();
  const { meta } = await service(id);
  const outcomes = await Promise.allSettled([
    updateService(id, meta?.version, { ...image('web:2') }),
    updateService(id, meta?.version, { ...image('web:3') }),
  ]);
  t.deepEqual(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected'],
  );
  const error = await t.throwsAsync(updateService(id, meta?.version, {}), {
    message: 'update out of sequence',
  });
  t.true(isShoalError(error, 'out-of-sequence'));
  t.is((await service(id)).spec?.task?.container?.image, 'web:2');
});

test('an update that loses a race with an internal write is out of sequence', async (t) => {
  const { createService, service, updateService, writer, store } = await controlFixture();
  const id = await createService();
  const stored = store.get('service', id) as Service;
  const racing = writer.write([updateAction('service', { ...stored, allocationError: 'x' })]);
  const update = updateService(id, stored.meta?.version, image('web:2'));
  await racing;
  await t.throwsAsync(update, { message: 'update out of sequence' });
  t.is((await service(id)).allocationError, 'x');
});

test('only task spec changes increment spec_version and start an update', async (t) => {
  const { createService, service, updateService, clock } = await controlFixture();
  const id = await createService();
  const change = async (spec: Parameters<typeof updateService>[2]) => {
    await updateService(id, (await service(id)).meta?.version, spec);
    return await service(id);
  };
  const replicas = { mode: { $case: 'replicated' as const, value: { replicas: 5 } } };
  const scaled = await change(replicas);
  t.is(scaled.specVersion, 1);
  t.is(scaled.updateStatus, undefined);
  t.deepEqual(scaled.previousSpec?.mode, { $case: 'replicated', value: { replicas: 1 } });
  const updated = await change({ ...replicas, ...image('web:2') });
  t.is(updated.specVersion, 2);
  t.like(updated.updateStatus, {
    state: 'updating',
    startedAtMs: clock.now(),
    completedAtMs: 0,
    message: 'update in progress',
  });
  const forced = await change({
    ...replicas,
    task: { container: { image: 'web:2' }, forceUpdate: 1 },
  });
  t.is(forced.specVersion, 3);
  const hostPort = { targetPort: 80, publishedPort: 80, publishMode: 'host' };
  const task = { container: { image: 'web:2' }, forceUpdate: 1 };
  const published = await change({ ...replicas, task, endpoint: { ports: [hostPort] } });
  t.is(published.specVersion, 4, 'a host-mode port is part of the task');
  const ingress = { targetPort: 80, publishedPort: 81 };
  const first = await change({ ...replicas, task, endpoint: { ports: [hostPort, ingress] } });
  t.is(first.specVersion, 5, 'with the first ingress port tasks need the ingress network');
  const ports = [hostPort, ingress, { targetPort: 82, publishedPort: 82 }];
  const more = await change({ ...replicas, task, endpoint: { ports } });
  t.is(more.specVersion, 5, 'which others they are is no concern of theirs');
  t.is(more.updateStatus, undefined);
});

test('each update of a job reruns it without a rolling update', async (t) => {
  const { createService, service, updateService, clock } = await controlFixture();
  const mode = {
    $case: 'replicatedJob' as const,
    value: { maxConcurrent: 1, totalCompletions: 2 },
  };
  const id = await createService({ mode });
  const created = await service(id);
  t.like(created, { specVersion: 1, lastExecutionAtMs: clock.now() });
  await clock.advance(5000);
  const { id: _, name: __, ...same } = { id, ...created.spec };
  for (const specVersion of [2, 3]) {
    await updateService(id, (await service(id)).meta?.version, same);
    const run = await service(id);
    t.like(run, { specVersion, lastExecutionAtMs: clock.now() });
    t.is(run.updateStatus, undefined);
  }
});

for (const [desiredState, isReplaced] of [
  [TaskState.READY, true],
  [TaskState.RUNNING, false],
] as const)
  test(`a forced run ${isReplaced ? 'replaces a run that waits for its retry' : 'waits for a retry that has started'}`, async (t) => {
    const { createService, service, updateService, writer } = await controlFixture();
    const mode = { $case: 'replicatedJob' as const, value: { totalCompletions: 1 } };
    const id = await createService({ mode, labels: { 'cron.schedule': '@daily' } });
    const force = async (forceUpdate: number) => {
      const { meta, spec } = await service(id);
      await updateService(id, meta?.version, { ...spec, task: { ...spec?.task, forceUpdate } });
    };
    await force(1);
    const retry = taskOf(await service(id), { jobIteration: 1, desiredState });
    await writer.write([createAction('task', retry)]);
    if (isReplaced) await force(2);
    else await t.throwsAsync(force(2), { message: /has not finished/ });
    t.deepEqual((await service(id)).cron?.openRuns, [isReplaced ? 2 : 1]);
  });

test('a scheduled job runs when forced, but not when created or updated', async (t) => {
  const { createService, service, updateService, clock } = await controlFixture();
  const mode = {
    $case: 'replicatedJob' as const,
    value: { maxConcurrent: 1, totalCompletions: 1 },
  };
  const labels = { 'cron.schedule': '@daily' };
  const createdAtMs = clock.now();
  const id = await createService({ mode, labels });
  const idle = { followedUntilMs: createdAtMs, openRuns: [] };
  t.like(await service(id), { specVersion: 1, lastExecutionAtMs: undefined, cron: idle });
  await clock.advance(5000);
  const update = async (fields: object) => {
    const stored = await service(id);
    const { name: _, ...same } = stored.spec ?? {};
    await updateService(id, stored.meta?.version, { ...same, ...fields });
    return service(id);
  };
  t.like(await update(image('web:2')), { specVersion: 1, cron: idle });
  const forced = (forceUpdate: number) => ({ task: { ...image('web:2').task, forceUpdate } });
  t.like(await update(forced(1)), {
    specVersion: 2,
    lastExecutionAtMs: clock.now(),
    cron: { followedUntilMs: createdAtMs, openRuns: [1] },
  });
  await t.throwsAsync(update(forced(2)), { message: /the previous run of web has not finished/ });
  const hourly = await update({ labels: { 'cron.schedule': '@hourly' } });
  t.like(hourly, { specVersion: 2, cron: { followedUntilMs: clock.now(), openRuns: [1] } });
  const plain = await update({ labels: {} });
  t.like(plain, { specVersion: 3, cron: undefined });
  await t.throwsAsync(update({ labels: { 'cron.schedule': 'daily' } }), {
    message: /labels: cron\.schedule "daily" is not valid/,
  });
  await t.throwsAsync(createService({ name: 'x', labels }), {
    message: 'labels: cron.schedule requires a job: use mode replicated-job or global-job',
  });
});

test('a no-op update makes the previous spec equal to the current one', async (t) => {
  const { createService, service, updateService } = await controlFixture();
  const id = await createService();
  for (const tag of ['web:2', 'web:2']) {
    await updateService(id, (await service(id)).meta?.version, image(tag));
  }
  t.is((await service(id)).previousSpec?.task?.container?.image, 'web:2');
});

test('a no-op update keeps the rollback target of an unfinished update and of a job', async (t) => {
  const { createService, service, updateService, writer } = await controlFixture();
  const id = await createService();
  await writer.write([createAction('task', taskOf(await service(id)))]);
  const mode = { $case: 'replicatedJob', value: {} } as const;
  const job = await createService({ name: 'job', mode });
  for (const tag of ['web:2', 'web:2']) {
    await updateService(id, (await service(id)).meta?.version, image(tag));
    await updateService(job, (await service(job)).meta?.version, {
      ...image(tag),
      name: 'job',
      mode,
    });
  }
  for (const each of [id, job])
    t.is((await service(each)).previousSpec?.task?.container?.image, 'web:1');
});

test('a rollback restores the previous spec, and a second rollback undoes the first', async (t) => {
  const { createService, service, updateService } = await controlFixture();
  const id = await createService();
  const rollback = async () => {
    const { meta } = await service(id);
    await updateService(id, meta?.version, image('ignored'), { rollback: true });
    const { spec, updateStatus, specVersion } = await service(id);
    return [spec?.task?.container?.image, updateStatus?.state, specVersion];
  };
  await t.throwsAsync(rollback(), { message: `service ${id} does not have a previous spec` });
  await updateService(id, (await service(id)).meta?.version, image('web:2'));
  t.deepEqual(await rollback(), ['web:1', 'rollback_started', 3]);
  t.deepEqual(await rollback(), ['web:2', 'rollback_started', 4]);
});

test('the name and mode of a service are immutable', async (t) => {
  const { createService, service, updateService } = await controlFixture();
  const id = await createService();
  const { meta } = await service(id);
  await t.throwsAsync(updateService(id, meta?.version, { name: 'other' }), {
    message: 'renaming services is not supported',
  });
  await t.throwsAsync(updateService(id, meta?.version, { mode: { $case: 'global', value: {} } }), {
    message: 'service mode change is not allowed',
  });
});

test('registry credentials are never returned, and survive a read-modify-write update', async (t) => {
  const { createService, service, updateService, store, list } = await controlFixture();
  const container = { image: 'web:1', registryAuth: 'SECRET-1' };
  const id = await createService({ task: { container } });
  const auth = () => store.get('service', id)?.spec?.task?.container?.registryAuth;
  const read = await service(id);
  t.is(read.spec?.task?.container?.registryAuth, '');
  t.is(auth(), 'SECRET-1');
  const back = { ...read.spec, ...image('web:2') };
  const answer = await updateService(id, read.meta?.version, back);
  t.false(JSON.stringify(answer).includes('SECRET'));
  t.false(JSON.stringify(await list('service')).includes('SECRET'));
  t.is(auth(), 'SECRET-1');
  const renewed = { task: { container: { image: 'web:2', registryAuth: 'SECRET-2' } } };
  const before = (await service(id)).specVersion;
  await updateService(id, (await service(id)).meta?.version, renewed);
  t.is((await service(id)).specVersion, before, 'new credentials replace no task');
  t.is(auth(), 'SECRET-2');
  const version = async () => (await service(id)).meta?.version;
  await updateService(id, await version(), image('web:3'), { registryAuthFrom: 'previous-spec' });
  t.is(auth(), 'SECRET-1');
  await t.throwsAsync(
    updateService(id, await version(), image('web:4'), { registryAuthFrom: 'nowhere' }),
    { message: 'registryAuthFrom "nowhere" is unknown: expected spec or previous-spec' },
  );
});

test('ports that conflict with another service are rejected, by mode and protocol', async (t) => {
  const { createService, service, updateService, store, writer } = await controlFixture();
  const port = (publishedPort: number, publishMode = 'ingress', protocol = 'tcp') => ({
    endpoint: { ports: [{ targetPort: 80, publishedPort, publishMode, protocol }] },
  });
  const first = await createService({ name: 'first', ...port(80) });
  const hosted = await createService({ name: 'hosted', ...port(90, 'host') });
  const refuse = (spec: object, message: string) =>
    t.throwsAsync(createService({ name: 'late', ...spec }), { message });
  await refuse(
    port(80),
    `port '80' is already in use by service 'first' (${first}) as an ingress port`,
  );
  await refuse(
    port(80, 'host'),
    `port '80' is already in use by service 'first' (${first}) as an ingress port`,
  );
  await refuse(
    port(90),
    `port '90' is already in use by service 'hosted' (${hosted}) as a host-published port`,
  );
  await createService({ name: 'beside', ...port(90, 'host') });
  await createService({ name: 'datagrams', ...port(80, 'ingress', 'udp') });
  await updateService(first, (await service(first)).meta?.version, {
    name: 'first',
    ...image('web:2'),
    ...port(80),
  });
  const stored = store.get('service', first) as Service;
  const ports = [
    { name: '', protocol: 'tcp', targetPort: 81, publishedPort: 30_000, publishMode: 'ingress' },
  ];
  await writer.write([updateAction('service', { ...stored, endpoint: { ports, virtualIps: [] } })]);
  await refuse(
    port(30_000),
    `port '30000' is already in use by service 'first' (${first}) as an ingress port`,
  );
});

test('only one of two services that request a port concurrently gets it', async (t) => {
  const { createService } = await controlFixture();
  const endpoint = { ports: [{ targetPort: 80, publishedPort: 80 }] };
  const outcomes = await Promise.allSettled(
    ['a', 'b', 'c'].map((name) => createService({ name, endpoint })),
  );
  t.is(outcomes.filter(({ status }) => status === 'fulfilled').length, 1);
});

test('an ingress port needs the ingress network', async (t) => {
  const { createService, remove } = await controlFixture();
  await remove('network', 'ingress');
  const endpoint = { ports: [{ targetPort: 80 }] };
  await t.throwsAsync(createService({ endpoint }), {
    message: 'service needs ingress network, but no ingress network is present',
  });
  await t.notThrowsAsync(
    createService({ endpoint: { ports: [{ targetPort: 80, publishMode: 'host' }] } }),
  );
});

test('networks are resolved to ids by id or name, and must exist', async (t) => {
  const backend = networkFixture({ spec: { name: 'backend', driver: 'overlay' } });
  const { createService, service, store } = await controlFixture({ network: [backend] });
  const on = (...targets: string[]) => ({
    task: { container: { image: 'web' }, networks: targets.map((target) => ({ target })) },
  });
  for (const [name, target] of [
    ['a', 'backend'],
    ['b', backend.id],
  ] as const) {
    const id = await createService({ name, ...on(target) });
    t.is((await service(id)).spec?.task?.networks[0]?.target, backend.id);
  }
  const host = await createService({ name: 'c', ...on('host') });
  t.is((await service(host)).spec?.task?.networks[0]?.target, 'host');
  await t.throwsAsync(createService(on('nowhere')), {
    message: 'network nowhere not found',
    code: 'not-found',
  });
  await t.throwsAsync(createService(on('backend', backend.id)), {
    message: `TaskSpec: network ${backend.id} is specified more than once`,
  });
  await t.throwsAsync(createService(on('ingress')), {
    message: 'Service cannot be explicitly attached to the ingress network "ingress"',
  });
  t.is(store.count('service'), 3, 'nothing half-done');
  const plain = await createService({ name: 'd', ...on('bridge') });
  t.is((await service(plain)).spec?.task?.networks[0]?.target, 'bridge');
  const both = await createService({ name: 'e', ...on('backend', 'bridge') });
  t.deepEqual(
    (await service(both)).spec?.task?.networks.map(({ target }) => target),
    [backend.id, 'bridge'],
  );
});

test('secrets and configs are resolved by id or name and get the default target', async (t) => {
  const { createService, createFile, service } = await controlFixture();
  const secretId = await createFile('secret', 'pass');
  const configId = await createFile('config', 'conf');
  const id = await createService({
    task: {
      container: {
        image: 'web',
        secrets: [{ secretName: 'pass' }],
        configs: [{ configId, file: { name: '/etc/conf', uid: '1', gid: '1', mode: 0o400 } }],
      },
    },
  });
  const container = (await service(id)).spec?.task?.container;
  t.deepEqual(container?.secrets, [
    { secretId, secretName: 'pass', file: { name: 'pass', uid: '0', gid: '0', mode: 0o444 } },
  ]);
  t.like(container?.configs[0], { configId, configName: 'conf' });
});

test('missing secrets and invalid or conflicting secret targets are rejected', async (t) => {
  const { createService, createFile } = await controlFixture();
  const id = await createFile('secret', 'pass');
  await createFile('secret', 'other');
  const file = { name: 'pass', uid: '0', gid: '0', mode: 0o444 };
  const refuse = (secrets: object[], message: string) =>
    t.throwsAsync(createService({ task: { container: { image: 'web', secrets } } }), { message });
  await refuse([{ secretName: 'none' }], 'secret not found: none');
  await refuse([{ secretId: id, secretName: 'renewed' }], 'secret not found: renewed');
  await refuse([{}], 'malformed secret reference');
  await refuse(
    [{ secretName: 'pass' }, { secretName: 'other', file }],
    "secret references 'pass' and 'other' have a conflicting target: 'pass'",
  );
  await refuse(
    [{ secretName: 'pass', file: { ...file, name: '../x' } }],
    'malformed file secret reference, invalid secret target name provided',
  );
  await refuse(
    [{ secretName: 'pass', file: { ...file, uid: 'root' } }],
    'secret pass: uid "root" is not a number',
  );
});

test('a follower rejects writes with a not-leader error', async (t) => {
  const { createService, consensus, store } = await controlFixture();
  consensus.setStatus({ isLeader: false, leaderRaftId: '2' });
  const error = await t.throwsAsync(createService());
  t.true(isShoalError(error, 'unavailable'));
  t.is(store.count('service'), 0);
});

test('a request without an object, or for a kind that clients cannot create, is rejected', async (t) => {
  const { control, create, updateObject } = await controlFixture();
  await t.throwsAsync(control.create({ object: undefined }), {
    message: 'the request has no object to create',
  });
  await t.throwsAsync(create(storeObject('service', {})), {
    message: 'the service spec is missing',
  });
  await t.throwsAsync(create(storeObject('task', {})), {
    message: 'a task cannot be created by a client',
  });
  await t.throwsAsync(updateObject('network', 'x', 1, {}), { code: 'unimplemented' });
  await t.throwsAsync(control.get({ kind: 'plugin', id: 'x', stale: true }), {
    message:
      'kind "plugin" is unknown: expected one of node, service, task, network, secret, config, volume, claim',
  });
  t.is(idOf({ kind: undefined }), '');
});

test('a long service name with an invalid character is rejected without backtracking', async (t) => {
  const { createService } = await controlFixture();
  await t.throwsAsync(createService({ name: `${'a'.repeat(61)}.b` }), {
    message: /valid as a DNS name/,
  });
});

test("a service stored with a JavaScript log pattern can be updated, but new patterns need Go's syntax", async (t) => {
  const logging = (pattern: string) => ({
    name: 'web',
    task: {
      container: { image: 'web:1' },
      logDriver: { name: 'journald', options: { 'env-regex': pattern } },
    },
  });
  const { createService, updateService, service, writer } = await controlFixture();
  const refused = { message: /env-regex.*Go's syntax/ };
  await t.throwsAsync(createService(logging('^(?!A)')), refused);
  const id = await createService(logging('^A'));
  const created = await service(id);
  const task = ServiceSpec.fromPartial(logging('^(?!A)')).task;
  await writer.write([
    updateAction('service', { ...created, spec: created.spec && { ...created.spec, task } }),
  ]);
  const update = async (spec: Parameters<typeof updateService>[2], rollback = false) =>
    updateService(id, (await service(id)).meta?.version, spec, { rollback });
  await update({ ...logging('^(?!A)'), labels: { tier: 'front' } });
  await t.throwsAsync(update(logging('^(?!B)')), refused);
  await update(logging('^B'));
  await update({}, true);
  t.is((await service(id)).spec?.task?.logDriver?.options['env-regex'], '^(?!A)');
});

test('a service with thousands of placement preferences is rejected', async (t) => {
  const { createService } = await controlFixture();
  const placement = { spreadOver: Array<string>(30_000).fill('node.labels.zone') };
  await t.throwsAsync(createService({ name: 'web', task: { ...image('web:1').task, placement } }), {
    message: /at most 100 placement preferences/,
  });
});

test('pre_start steps are validated', async (t) => {
  const preStart = { steps: [{ args: ['migrate'] }] };
  const { createService } = await controlFixture();
  const second = (step: object) => ({
    preStart: { steps: [...preStart.steps, { args: ['seed'], ...step }] },
  });
  for (const [spec, message] of [
    [{ preStart, mode: { $case: 'globalJob', value: {} } }, /^PreStart: a job cannot/],
    [{ preStart: { steps: Array(33).fill({}) } }, /^PreStart: .* at most 32 steps/],
    [second({ args: [] }), /^PreStart: step 2: a step needs a command/],
    [second({ timeoutNs: -1 }), /^PreStart: step 2: the timeout/],
    [second({ image: 'Not An Image' }), /^PreStart: step 2: /],
    [second({ dir: 'relative' }), /^PreStart: step 2: the working directory/],
    [second({ env: ['=1'] }), /^PreStart: step 2: .*env/],
  ] as const) {
    await t.throwsAsync(createService(spec), { message });
  }
});
