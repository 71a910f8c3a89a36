// Checks the order in which `restart` and `secret rotate` change the services of a stack, with the real control plane.
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';

const SERVICE = 'image: "web:1", secrets: [key], deploy: {update_config: {monitor: 1ms}}';
const FILE = `name: shop
services:
  app: {${SERVICE}, depends_on: [db]}
  db: {${SERVICE}}
  mail: {${SERVICE}}
secrets: {key: {content: old}}`;

/** Deploys the stack. `events` then records when the spec of a service changes, and when one of its tasks runs that spec. */
async function start(t: ExecutionContext) {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  await writeFile(join(host.folder, 'compose.yaml'), FILE);
  await writeFile(join(host.folder, 'key'), 'new');
  const client = [CLI, '--host', `unix://${host.socketPath}`];
  const shoal = (line: string) =>
    promisify(execFile)(process.execPath, [...client, ...line.split(' ')], { cwd: host.folder });
  await shoal('deploy --resolve-image never');
  const versions = new Map([...host.store.all('service')].map((one) => [one.id, one.specVersion]));
  const events = new Set<string>();
  host.store.onCommit(({ changes }) => {
    for (const { table, object } of changes) {
      if (table === 'service' && object.specVersion !== versions.get(object.id))
        events.add(`${object.spec?.name} changes`);
      if (table !== 'task' || object.specVersion === versions.get(object.serviceId)) continue;
      if (object.status?.state === TaskState.RUNNING) events.add(`${object.serviceName} runs`);
    }
  });
  return { shoal, events };
}

for (const line of ['restart', 'restart --recreate app db mail', 'secret rotate shop_key key']) {
  test(`"${line}" changes independent services first, and a service after its dependency`, async (t) => {
    const { shoal, events } = await start(t);
    await shoal(`${line} --yes`);
    const order = [...events];
    t.is(order.length, 6, order.join());
    t.is(
      order.findLast((event) => event.endsWith('changes')),
      'shop_app changes',
    );
    t.true(order.indexOf('shop_db runs') < order.indexOf('shop_app changes'), order.join());
  });
}
