// Tests `service recommend` and the failures in `service explain` against the API on a real socket.

import anyTest, { type TestFn } from 'ava';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { failuresText, serviceFailures } from '../../../cli/service/failures.ts';
import { serviceRecommend } from '../../../cli/service/recommend.ts';
import { OPERATIONS } from '../../../docs/generate/openapi/document.ts';
import { violations } from '../../docs/generate/openapi/violations.ts';
import { createCrashedService } from '../../support/crashed-service.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { usageProfile } from '../../support/usage.ts';

const test = anyTest as TestFn<{ host: EngineHost; engine: Engine }>;
test.beforeEach(async (t) => {
  const host = await EngineHost.start();
  t.context = { host, engine: new Engine(`unix://${host.socketPath}`) };
});
test.afterEach.always((t) => t.context.host.close());

const schemaOf = (route: string) => OPERATIONS.get(route)?.responses[200]?.schema ?? {};

test('explain shows the exit code, the backoff and the last log lines', async (t) => {
  const { host, engine } = t.context;
  await createCrashedService(host, engine, 'api');
  const data = Buffer.from('\x1b[2Jpanic\x07');
  host.runtime.lines.push({ stream: 2, at: '2026-01-01T00:00:00Z', data, partial: false });
  host.logsEnd = new Error('node h1 is not available');
  const failures = await serviceFailures(engine, 'api');
  t.deepEqual(violations(schemaOf('GET /services/{id}/failures'), failures), []);
  t.regex(
    failuresText(failures),
    /^api: 1 recent failure\n {2}api\.1 on h1, .* ago: exit code 139 \(SIGSEGV\)\n {4}next attempt in \d+s \(backoff 3600s\), at [\d:]+ UTC\n\nLast log lines of api\.1 .*\n {2}\| panic\?\n {2}cannot read the log: node h1 is not available\n$/,
  );
  await t.throwsAsync(engine.get('/services/api/failures?tail=101'), { message: /invalid tail/ });
});

test('recommend prints the evidence, the command and the Compose snippet', async (t) => {
  const { host, engine } = t.context;
  const create = (Name: string) =>
    engine.post<{ ID: string }>('/services/create', {
      Name,
      Labels: { 'com.docker.stack.namespace': 'shop' },
      TaskTemplate: { ContainerSpec: { Image: 'web:1' }, Resources: { Limits: { NanoCPUs: 4e8 } } },
    });
  const { ID } = await create('shop_web');
  await create('shop_new');
  host.usage.own = { [ID]: usageProfile([{}, {}, {}, {}]) };
  const { text, json } = await serviceRecommend(engine, []);
  t.is(
    text,
    `shop_new: not enough data yet (at least 3 minutes of usage are needed)
No usage has been recorded.
OOM kills: 0.

shop_web: low confidence (too little data to cover a daily peak)
Observed for 4 minutes until 2026-01-01 00:04 UTC: 4 samples from 1 node.
OOM kills: 0.

PER TASK     P50     P90     P99     PEAK
CPU (cores)  0.200   0.200   0.200   0.200
Memory       100MiB  100MiB  100MiB  100MiB

SETTING             CURRENT  RECOMMENDED
CPU reservation     none     0.23
CPU limit           0.4      0.4
Memory reservation  none     116M
Memory limit        none     136M

To apply it with a rolling update, run:
  docker service update --reserve-cpu 0.23 --reserve-memory 116M --limit-memory 136M shop_web
Or set it in the Compose file:
  services:
    web:
      deploy:
        resources:
          reservations: {cpus: "0.23", memory: "116M"}
          limits: {cpus: "0.4", memory: "136M"}
`,
  );
  t.like(json, [{ Confidence: 'none', Command: undefined }, { Confidence: 'low' }]);
  const response = await engine.get('/recommendations?service=shop_web');
  t.deepEqual(violations(schemaOf('GET /recommendations'), response), []);
  await t.throwsAsync(serviceRecommend(engine, ['nope']), { message: /service nope not found/ });
  await t.throwsAsync(engine.get('/recommendations'), { message: /expected 1 to 20/ });
});
