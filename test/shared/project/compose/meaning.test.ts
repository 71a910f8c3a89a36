import { execFileSync } from 'node:child_process';
import test from 'ava';
import { preStopOf } from '../../../../shared/model/service/rollout-labels.ts';
import { parseYaml } from '../../../../shared/project/compose/io/yaml.ts';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { writeStack } from '../../../../shared/project/compose/write-stack.ts';
import { expand } from '../../../../shared/template/expand.ts';
import { Fields } from '../../../../shared/template/values.ts';
import { loadFiles, stackOf } from '../../../support/compose.ts';

const first = (keys: string, others = '') =>
  stackOf(`services: {a: {image: a, ${keys}}, ${others}}\nvolumes: {v: , w: }`).services[0];

const AWAITS = 'b: {image: b, depends_on: {a: {condition: service_completed_successfully}}}';

for (const [keys, others, policy] of [
  ['', '', undefined],
  ['restart: "no"', '', { Condition: 'none' }],
  ['restart: false', '', { Condition: 'none' }],
  ['restart: "on-failure:3"', '', { Condition: 'on-failure', MaxAttempts: 3 }],
  ['restart: "no", deploy: {restart_policy: {condition: any}}', '', { Condition: 'any' }],
  ['', AWAITS, { Condition: 'none' }],
  ['restart: on-failure', AWAITS, { Condition: 'on-failure' }],
  ['x-cron: "0 3 * * *"', '', undefined],
] as const) {
  test(`the restart policy of {${keys}}${others && ' as a dependency'}`, (t) => {
    t.deepEqual<unknown, unknown>(first(keys, others)?.TaskTemplate.RestartPolicy, policy);
  });
}

test('container_name and unambiguous link aliases are DNS aliases', (t) => {
  const others = 'b: {image: b, links: ["a:store", "a:c", "a:db"]}, c: {image: c, links: ["b:db"]}';
  t.deepEqual(first('container_name: my_a', others)?.TaskTemplate.Networks, [
    { Target: 'shop_default', Aliases: ['my_a', 'store', 'a'] },
  ]);
  const { notes } = loadFiles({ 'a.yaml': `services: {a: {image: a}, ${others}}` });
  t.deepEqual(
    notes.map(({ path }) => path),
    ['services.b.links[1]', 'services.b.links[2]', 'services.c.links[0]'],
  );
});

test('an empty entrypoint runs the command without the entrypoint of the image', (t) => {
  for (const empty of ['""', '[]', '[""]']) {
    const container = first(`entrypoint: ${empty}, command: run it`)?.TaskTemplate.ContainerSpec;
    t.deepEqual([container?.Command, container?.Args], [['run', 'it'], undefined]);
  }
  const { notes } = loadFiles({ 'a.yaml': 'services: {a: {image: a, entrypoint: []}}' });
  t.regex(notes[0]?.text ?? '', /needs a command/);
});

test('braces in a variable reach the application, unless they refer to the task', (t) => {
  const values = ['{{range .Report}}{{.Name}}{{end}}', '{{{ x', '{"a":{"b":{}}}', '{{.Task.Slot}}'];
  const keys = `environment: ${JSON.stringify(values.map((value, at) => `V${at}=${value}`))}`;
  const data = new Fields({ Task: new Fields({ Slot: '2' }) });
  t.deepEqual(
    first(keys)?.TaskTemplate.ContainerSpec?.Env?.map((line) => expand(line, data).slice(3)),
    [...values.slice(0, -1), '2'],
  );
});

test('pre_stop hooks run in order, each with its own directory and variables', (t) => {
  const commandOf = (hooks: string) => preStopOf(first(`pre_stop: ${hooks}`)?.Labels ?? {}) ?? [];
  t.deepEqual(commandOf('[{command: nginx -s quit}]'), ['nginx', '-s', 'quit']);
  const [program = '', ...args] = commandOf(`[
    {command: [printenv, A], environment: {A: "it's $$HOME"}},
    {command: [sh, -c, "pwd; echo $$A"], working_dir: /usr}]`);
  t.is(execFileSync(program, args, { encoding: 'utf8' }), "it's $HOME\n/usr\n\n");
});

test('volumes_from inherits named volumes, except at the targets of own mounts', (t) => {
  const others =
    'b: {image: b, volumes: ["v:/v", "w:/own", /anonymous], volumes_from: [c]}, c: {image: c, volumes: [{type: volume, source: w, target: /w}]}';
  const { Mounts = [] } =
    first('volumes_from: ["b:ro"], volumes: ["v:/own"]', others)?.TaskTemplate.ContainerSpec ?? {};
  t.deepEqual(
    Mounts.map(({ Source, Target, ReadOnly }) => `${Source} ${Target} ${ReadOnly ?? false}`),
    ['shop_v /own false', 'shop_v /v true', 'shop_w /w true'],
  );
  t.throws(() => first('volumes_from: [b]', 'b: {image: b, volumes_from: [a]}'), {
    message: /forms a cycle/,
  });
});

const ALL_KEYS = `services:
  a:
    image: a
    container_name: my_a
    restart: "no"
    entrypoint: []
    command: run
    cpu_quota: 50000
    environment: {A: "{{x}}", B: ""}
    pre_stop: [{command: stop}]
  b: {image: b, links: ["a:store"], networks: []}`;

test('the Compose meaning survives a round trip through a generated file', (t) => {
  const { services } = stackOf(ALL_KEYS);
  t.is(services[0]?.TaskTemplate.Resources?.Limits?.NanoCPUs, 5e8);
  t.deepEqual(stackOf(writeStack(services, 'shop', (id) => id)).services, services);
});

test('the Swarm meaning ignores the keys that docker stack deploy ignores', (t) => {
  const swarm = (text: string) => {
    const meaningOf = () => 'swarm' as const;
    return readStack(loadFiles({ 'a.yaml': text }, { meaningOf }).tree, 'shop', meaningOf).services;
  };
  const without = ALL_KEYS.replace(
    /^ {4}(container_name|restart|entrypoint|cpu_quota|pre_stop):.*\n|links: \S+/gm,
    '',
  );
  t.deepEqual(swarm(ALL_KEYS), swarm(without));
});

test('a volume keeps the name that its Swarm users gave it', (t) => {
  const text = `services: {old: {image: a, volumes: ["v:/v"]}, new: {image: a, volumes: ["v:/v", "w:/w"]}}
volumes: {v: {name: "$P-v"}, w: {name: "$P-w"}}`;
  const meaningOf = (name: string) => (name === 'old' ? 'swarm' : 'compose');
  const swarm = { roots: [parseYaml(text)], variables: { P: 'before' } };
  const { tree } = loadFiles({ 'a.yaml': text }, { meaningOf, swarm, variables: { P: 'now' } });
  t.deepEqual(tree.volumes, { v: { name: 'before-v' }, w: { name: 'now-w' } });
});

test('only a service without a restart policy is allowed to finish, also after an export', (t) => {
  const { services } = stackOf(`services:
  plain: {image: a}
  always: {image: a, restart: always}
  policy: {image: a, deploy: {restart_policy: {delay: 1s}}}
  job: {image: a, deploy: {mode: replicated-job}}`);
  const exported = stackOf(writeStack(services, 'shop', (id) => id)).services;
  for (const specs of [services, exported]) {
    const having = (label: string) =>
      specs.flatMap(({ Name, Labels }) => (Labels?.[label] ? Name : []));
    t.deepEqual(having('shoal.may-finish'), ['shop_plain']);
    t.is(having('shoal.lifecycle').length, 4);
  }
});

test('a server is not allowed to finish, also after an export', (t) => {
  const { services } = stackOf(`services:
  checked: {image: a, healthcheck: {test: "true"}}
  tuned: {image: a, healthcheck: {interval: 1s}}
  disabled: {image: a, healthcheck: {disable: true}}
  awaited: {image: a}
  started: {image: a}
  migration: {image: a, healthcheck: {test: "true"}, deploy: {mode: replicated}}
  web:
    image: a
    depends_on:
      awaited: {condition: service_healthy}
      started: {condition: service_started}
      migration: {condition: service_completed_successfully}`);
  const exported = stackOf(writeStack(services, 'shop', (id) => id)).services;
  for (const specs of [services, exported]) {
    const names = specs.flatMap(({ Name, Labels }) => (Labels?.['shoal.may-finish'] ? Name : []));
    t.deepEqual(names.sort(), ['shop_disabled', 'shop_migration', 'shop_started', 'shop_web']);
  }
});
