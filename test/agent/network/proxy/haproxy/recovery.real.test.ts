import { setMaxListeners } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import test, { type ExecutionContext } from 'ava';
import { replacedLibraries } from '../../../../../agent/host/process/io/outdated-processes.ts';
import { unixSockets } from '../../../../../agent/network/proxy/haproxy/io/sockets.ts';
import { layoutOf } from '../../../../../agent/network/proxy/haproxy/layout.ts';
import { Master } from '../../../../../agent/network/proxy/haproxy/master.ts';
import type { Session } from '../../../../../agent/network/proxy/haproxy/runtime-api.ts';
import { childrenOf } from '../../../../../agent/network/proxy/io/process-tree.ts';
import { systemClock } from '../../../../../shared/io/system.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { HAPROXY_VERSIONS, haproxyBinary } from '../../../../support/haproxy.ts';
import { updatableLibrary } from '../../../../support/library.ts';
import { testProgram } from '../../../../support/programs.ts';
import { suspend } from '../../../../support/suspend.ts';
import { until } from '../../../../support/until.ts';
import { echoes, echoOf, fixture, issue, openWebSocket, SECRET_HASH } from './fixture.ts';
import type { RealProxy } from './real-proxy.ts';
import { routeOf, serviceOf, updateOf } from './updates.ts';

const basicAuth = { secret: 'users', hashes: { ann: SECRET_HASH } };

/** Returns a binary whose content a test can replace, as a package update does. */
function replaceable(t: ExecutionContext, target: string) {
  const directory = mkdtempSync(`${tmpdir()}/shoal-haproxy-`);
  t.teardown(() => rmSync(directory, { recursive: true }));
  const path = `${directory}/haproxy`;
  const install = (script: string) => {
    writeFileSync(`${path}.new`, `#!/bin/bash\n${script}\n`, { mode: 0o755 });
    renameSync(`${path}.new`, path);
  };
  // The master must execute this script again, so it gets the script's path as its first argument.
  const run = (binary: string) =>
    binary === haproxyBinary('2.6')
      ? `exec -a "$0" ${binary} "$@"`
      : `lib=${binary.replace(/haproxy$/, 'lib')}\nexec $lib/ld-linux-*.so.? --argv0 "$0" --library-path $lib $lib/haproxy "$@"`;
  install(run(target));
  return { path, install, run };
}

/** Returns a program that runs HAProxy 2.6 with the libssl in a directory. It is static, so the linker reports only HAProxy's. */
function withLibraries(directory: string): string {
  const script = `export LD_PRELOAD=${directory}/libssl.so.3\nexec -a "$0" ${haproxyBinary('2.6')} "$@"`;
  writeFileSync(`${directory}/haproxy`, `#!${testProgram('busybox')} sh\n${script}\n`, {
    mode: 0o755,
  });
  return `${directory}/haproxy`;
}

const taskOf = async (real: RealProxy, host = 'a.test') => echoOf(await real.send(host)).task;

for (const version of HAPROXY_VERSIONS) {
  test.serial(
    `${version}: tasks change during a reload, and the new worker never uses a removed one`,
    async (t) => {
      const binary = replaceable(t, haproxyBinary(version));
      const { real, port } = await fixture(t, binary.path);
      const site = (task: number, fields = {}) =>
        serviceOf([routeOf('a.test', port, fields)], [task]);
      await real.proxy.apply(updateOf({ site: site(1) }, { complete: true }));
      const socket = await openWebSocket(real, 'a.test');
      // The master waits for this file before it loads the configuration.
      const release = `${real.directory}/release`;
      const wait = `[ "$1" = -v ] || { touch ${release}.asked; until [ -e ${release} ]; do sleep 0.02; done; }`;
      binary.install(`${wait}\n${binary.run(haproxyBinary(version))}`);
      const guarded = (task: number) => serviceOf([routeOf('b.test', port, { basicAuth })], [task]);
      await real.proxy.apply(
        updateOf({
          other: serviceOf([routeOf('b.test', port)]),
          more: serviceOf([routeOf('c.test', port, { basicAuth })]),
        }),
        'tasks',
      );
      await until('the reload', async () => existsSync(`${release}.asked`));

      await real.proxy.apply(updateOf({ site: site(2), other: guarded(3) }), 'tasks');
      t.deepEqual([await taskOf(real), await taskOf(real, 'b.test')], [2, 3]);
      t.is((await real.send('c.test')).status, 404);
      await t.notThrowsAsync(real.proxy.sample());
      t.true(real.proxy.isBusy);

      let isLoaded = false;
      const loading = real.proxy.apply(updateOf({})).finally(() => {
        isLoaded = true;
      });
      writeFileSync(release, '');
      const tasks = new Set<number>();
      const client = async () => {
        do tasks.add(await taskOf(real));
        while (!isLoaded);
      };
      await Promise.all([loading, client(), client()]);
      t.deepEqual([...tasks], [2]);
      t.deepEqual(
        [(await real.send('b.test')).status, (await real.send('c.test')).status],
        [401, 401],
      );
      t.notRegex(await real.command(`show map ${real.directory}/loaded.map`), / gate /);
      t.like(await real.processes(), { reloads: 1 });
      t.true(await echoes(socket));
      t.deepEqual(real.warnings, []);
    },
  );

  test.serial(
    `${version}: a failed reload is reported, blocks no other change, and is repeated`,
    async (t) => {
      const binary = replaceable(t, haproxyBinary(version));
      const { real, port } = await fixture(t, binary.path);
      const site = (task: number) => serviceOf([routeOf('a.test', port)], [task]);
      await real.proxy.apply(updateOf({ site: site(1) }, { complete: true }));
      const run = binary.run(haproxyBinary(version));
      binary.install(
        `[ "$1" = -v ] || echo unknown-keyword >>${real.directory}/haproxy.cfg\n${run}`,
      );
      const guarded = serviceOf([routeOf('b.test', port, { basicAuth })]);
      await t.throwsAsync(real.proxy.apply(updateOf({ guarded })), { message: /did not reload/ });
      t.regex(real.problem ?? '', /did not reload/);
      await real.proxy.apply(updateOf({ site: site(2) }), 'tasks');
      t.is(await taskOf(real), 2);
      binary.install(run);
      await until('the new route', async () => (await real.send('b.test')).status === 401);
      await until('the end of the problem', async () => real.problem === undefined);
    },
  );
}

test.serial(
  'moves to an updated binary without closing a connection, unless it is too old',
  async (t) => {
    const binary = replaceable(t, haproxyBinary('2.6'));
    const { real, port } = await fixture(t, binary.path);
    const site = (task: number) => serviceOf([routeOf('a.test', port)], [task]);
    await real.proxy.apply(updateOf({ site: site(1) }, { complete: true }));
    const socket = await openWebSocket(real, 'a.test');
    binary.install('echo "HAProxy version 2.4.24-0ubuntu0.22.04.1 2023/10/31"');
    const tooOld =
      /^HAProxy 2\.4\.24-0ubuntu0\.22\.04\.1 is too old: install HAProxy 2\.6 or later/;
    await t.throwsAsync(real.proxy.apply(updateOf({ site: site(2) })), { message: tooOld });
    t.is(await taskOf(real), 2);
    for (const version of ['3.0', '3.2'] as const) {
      binary.install(binary.run(haproxyBinary(version)));
      const failures: number[] = [];
      await until(`version ${version}`, async () => {
        await real.proxy.apply(updateOf({}), 'tasks');
        const { status } = await real.send('a.test');
        if (status !== 200) failures.push(status);
        return (await real.command('show version')).startsWith(version);
      });
      await real.proxy.apply(updateOf({}));
      t.deepEqual(failures, []);
    }
    t.true(await echoes(socket));
    t.is(real.problem, undefined);
  },
);

test.serial('moves to an updated library without dropping a request', async (t) => {
  const library = updatableLibrary(t, haproxyBinary('2.6'), 'libssl.so.3');
  const { real, port } = await fixture(t, withLibraries(library.directory));
  const site = serviceOf([routeOf('a.test', port)]);
  await real.proxy.apply(updateOf({ site }, { complete: true }));
  const socket = await openWebSocket(real, 'a.test');
  const master = real.activity()?.pid ?? 0;
  library.update();
  t.deepEqual(replacedLibraries(master), [library.path]);
  const statuses = new Set<number>();
  await until('the reload', async () => {
    await real.proxy.apply(updateOf({}), 'tasks');
    statuses.add((await real.send('a.test')).status);
    return (await real.processes()).reloads > 0;
  });
  await real.proxy.apply(updateOf({}));
  t.deepEqual([...statuses], [200]);
  t.true(await echoes(socket));
  socket.terminate();
  await until('the exit of the old worker', async () => childrenOf(master).length === 1);
  t.deepEqual([master, ...childrenOf(master)].flatMap(replacedLibraries), []);
  await real.reopen();
  await real.proxy.apply(updateOf({ site }, { complete: true }));
  t.like(await real.processes(), { reloads: 1 });
});

test.serial(
  'only a worker that accepts connections and does not respond counts as silent',
  async (t) => {
    const { real } = await fixture(t);
    const master = new Master({
      process: real,
      layout: layoutOf(real),
      sockets: unixSockets,
      clock: systemClock,
      log: silentLog,
    });
    t.false(await master.isSilent());
    await real.proxy.apply(updateOf({}, { complete: true }));
    await until('a response', async () => !(await master.isSilent()));
    await suspend(childrenOf(real.activity()?.pid ?? Number.NaN)[0]);
    t.true(await master.isSilent());
  },
);

test.serial('a slow route gets only a share of the connections', async (t) => {
  const { real, port } = await fixture(t);
  // The proxy has about 200 connections. A route gets 100, or 3 while more than 150 are in use.
  real.maxFiles = 400;
  await real.reopen();
  const services = ['a', 'b', 'c', 'd'].map((name) => [
    name,
    serviceOf([routeOf(`${name}.test`, port)]),
  ]);
  await real.proxy.apply(updateOf(Object.fromEntries(services), { complete: true }));
  const leaving = new AbortController();
  setMaxListeners(0, leaving.signal);
  t.teardown(() => leaving.abort());
  const hang = (host: string, count: number) => {
    for (let i = 0; i < count; i++)
      real.send(host, '/hang', { signal: leaving.signal }).catch(String);
  };
  hang('a.test', 100);
  await real.settle(100);
  t.like(await real.send('a.test'), {
    status: 503,
    body: 'The service has too many requests in progress.\n',
  });
  t.is((await real.send('b.test')).status, 200);
  await real.settle(100);
  // The two earlier connections can still be open. Only requests that are always accepted take the proxy past 150.
  hang('b.test', 48);
  await real.settle(148);
  hang('d.test', 3);
  await real.settle(151);
  t.is((await real.send('b.test')).status, 503);
  t.is((await real.send('c.test')).status, 200);
  const { routes } = await real.proxy.sample();
  t.is(routes.find(({ serviceId }) => serviceId === 'a')?.errors, 1);
});

test.serial('allow lists and certificates do not delay tasks or a newer certificate', async (t) => {
  const { real, port } = await fixture(t);
  const site = (task: number) => serviceOf([routeOf('a.test', port)], [task]);
  await real.proxy.apply(updateOf({ site: site(1) }, { complete: true }));
  const routes = Array.from({ length: 20 }, (_, at) =>
    routeOf(`r${at}.test`, port, {
      name: `r${at}`,
      allow: [...Array.from({ length: 255 }, (_, i) => `100.${i}.${at}.0/24`), '127.0.0.0/8'],
    }),
  );
  const { certificate } = issue('r.test');
  const certificates = new Map(
    Array.from({ length: 64 }, (_, at) => [`r${at}.test`, { ...certificate, host: `r${at}.test` }]),
  );
  const own = issue('a.test');
  await real.proxy.apply(updateOf({ lists: serviceOf(routes) }, { certificates }), 'tasks');
  await real.proxy.apply(updateOf({ site: site(2) }, { certificates: own.certificates }), 'tasks');
  // Each call lets one step of the slow work pass.
  await real.proxy.sample();
  await real.proxy.sample();
  const files = readdirSync(real.directory).filter((name) => name.startsWith('_'));
  t.true(files.includes('_a.test') && files.length < 64);
  t.is(echoOf(await real.send('a.test', '/', { ca: own.ca })).task, 2);
  await real.proxy.apply(updateOf({}));
  t.is(await taskOf(real, 'r19.test'), 1);
  await real.proxy.apply(updateOf({ lists: undefined }));
  t.is((await real.send('r19.test')).status, 404);
});

test.serial('uses one connection for its commands, and continues if that closes', async (t) => {
  const { open, run } = unixSockets;
  t.teardown(() => void Object.assign(unixSockets, { open, run }));
  const sessions: Session[] = [];
  unixSockets.open = (path) => {
    const session = open(path);
    sessions.push(session);
    return session;
  };
  const { real, port } = await fixture(t);
  const site = (task: number) => updateOf({ site: serviceOf([routeOf('a.test', port)], [task]) });
  await real.proxy.apply({ ...site(1), complete: true });
  unixSockets.run = () => Promise.reject(new Error('opened another connection'));
  await real.proxy.apply(site(2));
  t.is(await taskOf(real), 2);
  await real.proxy.sample();

  unixSockets.run = run;
  for (const session of sessions) session.close();
  await t.throwsAsync(real.proxy.sample(), { message: /closed the connection/ });
  await real.proxy.apply(site(3));
  t.is(await taskOf(real), 3);
});
