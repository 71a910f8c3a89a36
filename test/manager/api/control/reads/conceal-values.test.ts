import test from 'ava';
import { concealed } from '../../../../../manager/api/control/reads/conceal.ts';
import { concealedMessages } from '../../../../../manager/api/control/reads/conceal-values.ts';
import { maskedLogs } from '../../../../../manager/api/logs/io/masked-logs.ts';
import { valuesActions } from '../../../../../manager/model/services/stack-values.ts';
import { toStoreObject } from '../../../../../manager/store/tables.ts';
import { SOCKET_CALLER } from '../../../../../shared/access/caller.ts';
import { LogBatch } from '../../../../../shared/gen/shoal/v1/logs.ts';
import { Config, Service, Task } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { StackValues } from '../../../../../shared/gen/shoal/v1/releases.ts';
import { compressLines, decompressLines } from '../../../../../shared/io/log-compression.ts';
import { PRE_STOP_LABEL, STACK_LABEL } from '../../../../../shared/labels/names.ts';
import { maskOf } from '../../../../../shared/text/mask.ts';
import { storeFixture } from '../../../../support/store.ts';

const viewer = { ...SOCKET_CALLER, role: 'viewer' } as const;
const { store, writer } = await storeFixture();
const values = StackValues.fromPartial({ variables: { KEY: 'hunter22', STATE: 'paused' } });
await writer.write(valuesActions(store, 'shop', values, 'values'));

/** Returns the objects of a stack with `value` in each place that a Compose file can give it. */
function objectsWith(value: string, stack = 'shop') {
  const labels = { [STACK_LABEL]: stack, token: value };
  const process = {
    command: [value],
    args: [`--key=${value}`],
    env: [`URL=db://a:${value}@db`, 'B'],
  };
  const container = {
    ...process,
    image: 'web:paused',
    labels: { [PRE_STOP_LABEL]: `["quit","${value}"]` },
    healthcheck: { test: ['CMD-SHELL', `ping -a ${value}`] },
    mounts: [{ source: 'data', volume: { driverOptions: { device: `//${value}/a` } } }],
  };
  const task = { container, logDriver: { name: 'syslog', options: { tag: value } } };
  const spec = { labels, task, preStart: { steps: [process] } };
  const err = `unhealthy: wrong key ${value}`;
  const specs = { spec, previousSpec: spec, workingVersion: { spec } };
  return [
    toStoreObject(
      'service',
      Service.fromPartial({ ...specs, updateStatus: { state: 'paused', message: err } }),
    ),
    toStoreObject('task', Task.fromPartial({ spec: task, serviceLabels: labels, status: { err } })),
    toStoreObject(
      'config',
      Config.fromPartial({ spec: { labels: { [STACK_LABEL]: stack }, data: Buffer.from(err) } }),
    ),
  ];
}

test('a viewer reads services, tasks and configs with the stored values masked', (t) => {
  const shown = objectsWith('hunter22').map((object) => concealed(store, viewer, object));
  t.deepEqual(shown, objectsWith('***'));
});

test('an operator, who sends a spec back, and the viewer of another stack read it unchanged', (t) => {
  for (const object of objectsWith('hunter22'))
    t.deepEqual(concealed(store, { ...viewer, role: 'operator' }, object), object);
  for (const object of objectsWith('hunter22', 'blog'))
    t.deepEqual(concealed(store, viewer, object), object);
});

test('a viewer reads no stored value in a report about tasks', (t) => {
  const report = { problems: [{ state: 'paused', text: 'the check printed hunter22' }] };
  t.deepEqual(concealedMessages(store, viewer, report), {
    problems: [{ state: 'paused', text: 'the check printed ***' }],
  });
  t.is(concealedMessages(store, SOCKET_CALLER, report), report);
});

test('maskedLogs() masks the text of single lines and of compressed blocks, but not their heads', async (t) => {
  const linesWith = (text: string) => `2026-01-02T03:04:05Z stdout F ${text}\n`.repeat(500);
  const block = compressLines(Buffer.from(linesWith('a hunter22 on stdout')));
  const data = Buffer.from('a hunter22');
  const messages = [
    { serviceId: 'a', block },
    { serviceId: 'a', data },
    { serviceId: 'b', data },
  ];
  async function* batches() {
    yield LogBatch.fromPartial({ messages });
  }
  const mask = maskOf(['hunter22', 'stdout']);
  const [batch] = await Array.fromAsync(
    maskedLogs(batches(), (id) => (id === 'a' ? mask : undefined)),
  );
  t.deepEqual(
    batch?.messages.map((one) => `${one.block ? decompressLines(one.block) : one.data}`),
    [linesWith('a *** on ***'), 'a ***', 'a hunter22'],
  );
});
