// Tests the autoscale commands against the API on a real socket, with the real control plane.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import anyTest, { type TestFn } from 'ava';
import {
  autoscaledServices,
  composeAutoscale,
  serviceAutoscale,
  serviceExplain,
} from '../../cli/autoscale/autoscale.ts';
import { Engine } from '../../cli/engine/io/engine.ts';
import { ListRequest } from '../../shared/gen/shoal/v1/control.ts';
import { effectiveAutoscale } from '../../shared/model/autoscale/labels.ts';
import { EngineHost } from '../support/engine-host.ts';

const test = anyTest as TestFn<{ host: EngineHost; engine: Engine; folder: string }>;
test.before(async (t) => {
  const host = await EngineHost.start();
  // Stub the leader's autoscaler with responses that reflect each service's declared settings.
  host.autoscaling = async ({ services }) => {
    const { objects } = await host.control.list(
      ListRequest.fromPartial({ kind: 'service', exactNames: services }),
    );
    return {
      services: objects.flatMap(({ kind }) =>
        kind?.$case === 'service' && kind.value.spec !== undefined
          ? [
              {
                serviceId: kind.value.id,
                serviceName: kind.value.spec.name,
                spec: effectiveAutoscale(kind.value.spec),
                replicas: 1,
                readyTasks: 1,
                records: [],
                setByHand: false,
                replayed: [],
              },
            ]
          : [],
      ),
    };
  };
  const folder = await mkdtemp(join(tmpdir(), 'shoal-cli-autoscale-'));
  t.context = { host, engine: new Engine(`unix://${host.socketPath}`), folder };
  await t.context.engine.post('/services/create', {
    Name: 'web',
    TaskTemplate: { ContainerSpec: { Image: 'web:1' } },
    EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] },
  });
});
test.after.always(async (t) => {
  await t.context.host.close();
  await rm(t.context.folder, { recursive: true, force: true });
});

test.serial(
  'service autoscale applies flags incrementally, or reads all settings from a file',
  async (t) => {
    const { engine, folder } = t.context;
    const warnings: string[] = [];
    const run = (options: Parameters<typeof serviceAutoscale>[2]) =>
      serviceAutoscale(engine, 'web', options, (text) => warnings.push(text));
    t.regex((await run({})).text, /^web is not autoscaled/);
    t.regex((await run({ max: '9', cpu: '0.5' })).text, /^cpu +0\.5 cores$/m);
    const { text } = await run({ min: '2', requests: '50/s' });
    t.regex(text, /between 2 and 9/);
    t.regex(text, /^requests +50\/s$/m);
    t.regex(text, /^warmup +\S+ +default$/m);
    await t.throwsAsync(run({ max: '1' }), {
      message: /Autoscale\.Min 2 is greater than max \(1\)/,
    });
    const file = join(folder, 'x.yaml');
    await writeFile(file, 'x-autoscale:\n  max: 4\n  metrics:\n    - pids: {perReplica: 10}\n');
    await t.throwsAsync(run({ file, max: '3' }), { message: /--file replaces all settings/ });
    const { json } = await run({ file });
    t.deepEqual((json as { Settings: object }).Settings, { max: '4', pids: '10' });
    t.regex(
      (await serviceExplain(engine, 'web')).text,
      /^web: 1 replica \(1 ready\), between 1 and 4/,
    );
    t.regex((await autoscaledServices(engine)).text, /^web +1\/1 +1-4 /m);
    t.regex((await run({ off: true })).text, /^web is not autoscaled/);
    t.deepEqual(warnings, [], 'no count was asked for');
  },
);

test.serial(
  'x-autoscale keys in a Compose file become labels, and a file without any is rejected',
  async (t) => {
    const file = join(t.context.folder, 'compose.yaml');
    await writeFile(
      file,
      'x-scale: &s {max: 5, cpu: 70%}\nservices:\n  db: {image: db}\n  web: {image: web, deploy: {x-autoscale: {<<: *s, min: 2}}}\n',
    );
    t.deepEqual((await composeAutoscale(file)).json, {
      services: {
        web: {
          deploy: {
            labels: { 'autoscale.max': '5', 'autoscale.cpu': '70%', 'autoscale.min': '2' },
          },
        },
      },
    });
    await writeFile(file, 'services: {db: {image: db}}\n');
    await t.throwsAsync(composeAutoscale(file), { message: /no service has an x-autoscale key/ });
    await writeFile(file, 'services: [\n');
    await t.throwsAsync(composeAutoscale(file), { message: /compose\.yaml:2: not valid YAML/ });
  },
);

test.serial("an override file keeps the version, variables and the headers' text", async (t) => {
  const file = join(t.context.folder, 'compose.yaml');
  const lines = [
    'version: "3.8"',
    'x-headers: &headers {X-Version: 1.10, X-Id: 010, X-Zero: 0, X-Cost: 5$$}',
    'services:',
    '  web: {x-http: [{host: a.test, compress: $GZIP, response_headers: *headers}]}',
    '  api: {deploy: {x-http: {host: b.test, request-headers: {X-Key: 12e3}}}}',
  ];
  await writeFile(file, lines.join('\r\n'));
  const web = {
    'shoal.http.compress': '$GZIP',
    'shoal.http.response-headers': 'X-Version: 1.10\nX-Id: 010\nX-Zero: 0\nX-Cost: 5$$',
  };
  const api = { 'shoal.http.request-headers': 'X-Key: 12e3' };
  t.like((await composeAutoscale(file)).json, {
    version: '3.8',
    services: { web: { deploy: { labels: web } }, api: { deploy: { labels: api } } },
  });
});
