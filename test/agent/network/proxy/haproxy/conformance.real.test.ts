import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect } from 'node:tls';
import test from 'ava';
import {
  HAPROXY_VERSIONS,
  haproxyBinary,
  type TestedHaproxy,
} from '../../../../support/haproxy.ts';
import { freePort } from '../../../../support/ports.ts';
import { isTimed, SCENARIOS, type Scenario } from './conformance/rows.ts';
import { runScenarios } from './conformance/suite.ts';
import { issue } from './fixture.ts';
import { RealProxy } from './real-proxy.ts';
import { routeOf, serviceOf, updateOf } from './updates.ts';

async function failuresOf(version: TestedHaproxy, scenarios: readonly Scenario[]) {
  return (await runScenarios(version, scenarios)).flatMap(({ scenario, variant, problems }) =>
    problems.map(
      (problem) => `${scenario.name} (${Object.values(variant).join(', ')}): ${problem}`,
    ),
  );
}

for (const version of HAPROXY_VERSIONS) {
  // These tests mostly wait. They run together after the serial tests, whose load could make a row exceed its timeout.
  test(`HAProxy ${version} conforms in every row with a timeout`, async (t) => {
    t.deepEqual(await failuresOf(version, SCENARIOS.filter(isTimed)), []);
  });

  test.serial(`HAProxy ${version} conforms in every other row`, async (t) => {
    t.timeout(300_000);
    const scenarios = SCENARIOS.filter((scenario) => !isTimed(scenario));
    t.deepEqual(await failuresOf(version, scenarios), []);
  });

  test.serial(`HAProxy ${version} replays a GET whose connection breaks`, async (t) => {
    const real = await RealProxy.create(haproxyBinary(version));
    t.teardown(() => real.remove());
    let runs = 0;
    const task = createServer((request, response) => {
      if (++runs === 1) request.socket.destroy();
      else response.end('replayed');
    });
    const port = await freePort();
    await once(task.listen(port, '127.0.0.1'), 'listening');
    t.teardown(() => task.close().closeAllConnections());
    await real.proxy.apply(
      updateOf({ a: serviceOf([routeOf('a.test', port)]) }, { complete: true }),
    );
    t.like(await real.send('a.test'), { status: 200, body: 'replayed' });
  });

  test.serial(`HAProxy ${version} offers HTTP/2 where it is correct or needed`, async (t) => {
    const real = await RealProxy.create(haproxyBinary(version));
    t.teardown(() => real.remove());
    const hosts = ['a.test', 'b.test', '*.w.test'];
    const certificates = new Map(hosts.flatMap((host) => [...issue(host).certificates]));
    const grpcOn = (grpcHosts: readonly string[]) => ({
      site: serviceOf(
        ['a.test', 'b.test', 'x.w.test'].map((host, index) =>
          routeOf(host, 80, {
            name: `r${index}`,
            protocol: grpcHosts.includes(host) ? 'h2c' : 'http',
          }),
        ),
      ),
    });
    const expectHttp2 = async (grpcHosts: readonly string[]) => {
      for (const servername of ['a.test', 'b.test', 'x.w.test']) {
        const ALPNProtocols = ['h2', 'http/1.1'];
        const socket = connect({
          host: '127.0.0.1',
          port: real.httpsPort,
          servername,
          ALPNProtocols,
          rejectUnauthorized: false,
        });
        await once(socket, 'secureConnect');
        const isOffered = version !== '2.6' || grpcHosts.includes(servername);
        t.is(socket.alpnProtocol, isOffered ? 'h2' : 'http/1.1', servername);
        socket.destroy();
      }
    };
    await real.proxy.apply(updateOf(grpcOn(['a.test']), { complete: true, certificates }));
    await expectHttp2(['a.test']);
    await real.proxy.apply(updateOf(grpcOn(['b.test', 'x.w.test'])));
    await expectHttp2(['b.test', 'x.w.test']);
    await real.reopen();
    await real.proxy.apply(updateOf(grpcOn(['a.test']), { complete: true, certificates }));
    await expectHttp2(['a.test']);
  });
}
