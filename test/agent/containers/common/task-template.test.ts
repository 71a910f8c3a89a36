import test from 'ava';
import {
  type AssignedFiles,
  fileContents,
  templateData,
} from '../../../../agent/containers/common/task-template.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import type { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { expand } from '../../../../shared/template/expand.ts';
import {
  configFixture,
  secretFixture,
  taskFixture,
  taskSpecFixture,
} from '../../../support/objects.ts';

const HOST = {
  nodeId: 'nid',
  hostname: 'h1',
  architecture: 'x86_64',
  os: 'linux',
  address: '10.0.0.1',
};
const container = {
  image: 'web:1',
  env: ['MODE=dev', 'WHERE={{.Node.Hostname}}'],
  secrets: [
    { secretId: 's1', secretName: 'password', file: { name: 'db-password' } },
    { secretId: 's2', secretName: 'url', file: { name: 'url' } },
  ],
  configs: [
    { configId: 'c1', configName: 'plain', file: { name: '/etc/plain' } },
    { configId: 'c2', configName: 'app', file: { name: '/etc/app' } },
  ],
};
const TASK = taskFixture({
  id: 'tid',
  slot: 3,
  serviceId: 'sid',
  serviceName: 'web',
  serviceLabels: { tier: 'front' },
  spec: taskSpecFixture({ container }),
});

const TABLE: readonly [string, string][] = [
  ['a-{{ .Task.Slot }}-{{.Node.Hostname}}', 'a-3-h1'],
  ['{{.Service.Name}}/{{.Service.ID}}/{{.Node.ID}}', 'web/sid/nid'],
  ['{{.Task.Name}} {{.Task.ID}}', 'web.3.tid tid'],
  ['{{.Node.Platform.Architecture}}-{{.Node.Platform.OS}}', 'x86_64-linux'],
  ['{{.Service.Labels.tier}}', 'front'],
];
for (const [text, expected] of TABLE) {
  test(`the task template "${text}" expands to "${expected}"`, (t) => {
    t.is(expand(text, templateData(TASK, HOST)), expected);
  });
}

test('.Task.Slot is the node id for a global task, and starts at 0 for a job', (t) => {
  const slot = (fields: Partial<Task>) =>
    expand('{{.Task.Slot}}', templateData({ ...TASK, ...fields }, HOST));
  t.is(slot({ slot: 0, nodeId: 'nid' }), 'nid');
  t.is(slot({ slot: 1, jobIteration: 0 }), '0');
});

/** The task's files, with these templates for the secret `url` and the config `app`. */
function filesOf(url: string, app: string, templating = 'golang') {
  const held: AssignedFiles = {
    secret: (id) =>
      id === 's1'
        ? secretFixture({ id, spec: { data: Buffer.from('s3c{{ret') } })
        : secretFixture({ id, spec: { data: Buffer.from(url), templating } }),
    config: (id) =>
      id === 'c1'
        ? configFixture({ id, spec: { data: Buffer.from('{{plain}}') } })
        : configFixture({ id, spec: { data: Buffer.from(app), templating } }),
  };
  return fileContents(TASK, HOST, held).map(({ data, isSecret }) => [
    Buffer.from(data).toString(),
    isSecret,
  ]);
}

test('templated secrets and configs are expanded on the host, and others are unchanged', (t) => {
  const files = filesOf(
    'db://{{secret "db-password"}}@{{env "WHERE"}}',
    '{{env "MODE"}} {{config "/etc/plain"}}',
  );
  t.deepEqual(files, [
    ['s3c{{ret', true],
    ['db://s3c{{ret@h1', true],
    ['{{plain}}', false],
    ['dev {{plain}}', false],
  ]);
});

test('a config that includes a secret is treated as a secret', (t) => {
  t.deepEqual(filesOf('x', 'password={{secret "db-password"}}')[3], ['password=s3c{{ret', true]);
});

const wrong: [app: string, templating: string, message: RegExp][] = [
  [
    '{{secret "none"}}',
    'golang',
    /^cannot expand config app: template: line 1: secret target none not found$/,
  ],
  ['{{config "none"}}', 'golang', /config target none not found/],
  ['{{.Nope}}', 'golang', /can't evaluate field Nope/],
  ['x', 'jinja', /unknown template driver jinja/],
];
for (const [app, templating, message] of wrong) {
  test(`the host rejects the config template ${app} with the driver ${templating}`, (t) => {
    const error = t.throws(() => filesOf('x', app, templating));
    t.true(isShoalError(error));
    t.regex(
      error?.message ?? '',
      templating === 'golang' ? message : /unknown template driver jinja/,
    );
  });
}
