import test from 'ava';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { writeStack } from '../../../../shared/project/compose/write-stack.ts';
import { stepsBetween } from '../../../../shared/project/steps/steps.ts';
import { loadFiles, stackOf } from '../../../support/compose.ts';

const stackWith = (keys: string) => stackOf(`services: {a: {image: a, ${keys}}}`);

for (const [keys, steps] of [
  ['pre_start: []', undefined],
  ['pre_start: [{command: migrate --all}]', [{ Args: ['migrate', '--all'] }]],
  ['pre_start: [{image: tool, per_replica: false, privileged: false}]', [{ Image: 'tool' }]],
  [
    'pre_start: [{command: [a], user: root, working_dir: /w, privileged: true, x-timeout: 90s}]',
    [{ Args: ['a'], Dir: '/w', User: 'root', Privileged: true, Timeout: 90e9 }],
  ],
  [
    'pre_start: [{command: a, environment: {B: $$2, A: "{{x}}"}}]',
    [{ Args: ['a'], Env: ['A={{"{{"}}x}}', 'B=$2'] }],
  ],
  ['pre_start: [{entrypoint: sh, command: a}]', [{ Command: ['sh'], Args: ['a'] }]],
  ['pre_start: [{entrypoint: [], command: a}]', [{ Command: ['a'] }]],
  [
    'entrypoint: "", command: serve, pre_start: [{command: a}, {image: tool, command: b}]',
    [{ Command: ['a'] }, { Image: 'tool', Args: ['b'] }],
  ],
] as const) {
  test(`the steps of {${keys}} are read, and written back`, (t) => {
    const { services } = stackWith(keys);
    t.deepEqual<unknown, unknown>(services[0]?.PreStart, steps);
    const written = JSON.stringify(writeStack(services, 'shop', (id) => id));
    t.deepEqual<unknown, unknown>(stackOf(written).services[0]?.PreStart, steps);
  });
}

for (const [step, message] of [
  ['{command: a, per_replica: true}', /per_replica.*runs once for the whole service/],
  ['{user: root}', /command.*the step has no image of its own/],
  ['{comand: a}', /did you mean "command"/],
  ['{command: a, x-timeout: soon}', /x-timeout/],
] as const) {
  test(`the step ${step} is rejected`, (t) => {
    t.throws(() => stackWith(`pre_start: [${step}]`), { message });
  });
}

test("a step's variable without a value gets the project's value", (t) => {
  const file = 'services: {a: {image: a, pre_start: [{command: a, environment: [URL, OTHER]}]}}';
  const { tree } = loadFiles({ 'a.yaml': file }, { variables: { URL: 'db' } });
  t.deepEqual(readStack(tree, 'shop').services[0]?.PreStart?.[0]?.Env, ['OTHER', 'URL=db']);
});

test('an update that removes the steps sends an empty list', (t) => {
  const before = stackWith('pre_start: [{command: a}]');
  const [step] = stepsBetween(before, stackWith(''), new Set(['shop_default']));
  const [live] = before.services;
  t.deepEqual(live && step?.kind === 'update' && step.change(live).PreStart, []);
});
