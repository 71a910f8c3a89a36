import test from 'ava';
import {
  NO_TASK_DEFAULTS,
  withLogLimit,
  withTaskDefaults,
} from '../../../../agent/containers/common/task-defaults.ts';
import { Task } from '../../../../shared/gen/shoal/v1/objects.ts';

const DEFAULTS = {
  nameservers: ['10.0.0.2'],
  dnsSearch: ['corp.example'],
  dnsOptions: [],
  ulimits: [
    { name: 'nofile', soft: 1, hard: 2 },
    { name: 'core', soft: 0, hard: 0 },
  ],
  logDriver: 'json-file' as const,
  logOptions: { 'max-size': '1m', 'max-file': '2' },
  init: true,
};

test("the host's defaults apply where the service sets nothing", (t) => {
  const task = Task.fromPartial({
    spec: {
      container: {
        image: 'web:1',
        dns: { nameservers: ['1.1.1.1'] },
        ulimits: [{ name: 'nofile', soft: 5, hard: 6 }],
      },
      logDriver: { name: 'json-file', options: { 'max-file': '9' } },
    },
  });
  const { spec } = withTaskDefaults(task, DEFAULTS);
  t.deepEqual(spec?.container?.dns, {
    nameservers: ['1.1.1.1'],
    search: ['corp.example'],
    options: [],
  });
  t.deepEqual(spec?.container?.ulimits, [
    { name: 'nofile', soft: 5, hard: 6 },
    { name: 'core', soft: 0, hard: 0 },
  ]);
  t.true(spec?.container?.init);
  t.deepEqual(spec?.logDriver, {
    name: 'json-file',
    options: { 'max-size': '1m', 'max-file': '9' },
  });
  t.is(withTaskDefaults(task, NO_TASK_DEFAULTS), task);
});

test("the host's log options apply only to the host's log driver", (t) => {
  const logDriver = (own: object) => {
    const task = Task.fromPartial({ spec: { container: { image: 'web:1' }, ...own } });
    return withTaskDefaults(task, { ...DEFAULTS, logDriver: 'local' }).spec?.logDriver;
  };
  t.deepEqual(logDriver({}), { name: 'local', options: DEFAULTS.logOptions });
  t.deepEqual(logDriver({ logDriver: { name: 'none' } }), { name: 'none', options: {} });
});

test('withLogLimit() lowers only a default size that is too large for the disk', (t) => {
  const options = (mib: number, given: Partial<typeof NO_TASK_DEFAULTS> = {}) =>
    withLogLimit({ ...NO_TASK_DEFAULTS, ...given }, mib << 20).logOptions;
  t.deepEqual(options(30), {});
  t.deepEqual(options(15), { 'max-size': '5120k' });
  t.deepEqual(options(15, { logDriver: 'syslog' }), { 'cache-max-size': '3072k' });
  t.deepEqual(options(15, { logDriver: 'none' }), {});
  t.deepEqual(options(15, { logOptions: { 'max-size': '1g' } }), { 'max-size': '1g' });
});
