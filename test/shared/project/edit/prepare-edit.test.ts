// Tests edits of stacks against the real control plane, including stacks that the CLI has planned.

import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import test from 'ava';
import { Engine } from '../../../../cli/engine/io/engine.ts';
import { readProject } from '../../../../cli/project/io/read-project.ts';
import { resolveProject } from '../../../../cli/stack/load/load.ts';
import { type StackChange, stackChange } from '../../../../cli/stack/plan/change.ts';
import { checkChange } from '../../../../cli/stack/plan/check.ts';
import { releaseFailed } from '../../../../manager/problems/services.ts';
import type { ServiceSpecJson } from '../../../../shared/docker/api/service-spec.ts';
import type { ServiceJson } from '../../../../shared/docker/api/swarm.ts';
import { applyEdit, reviewEdit } from '../../../../shared/project/edit/apply-edit.ts';
import { generatedSource, readDeployed } from '../../../../shared/project/edit/deployed.ts';
import { type Source, sourceWith } from '../../../../shared/project/edit/source.ts';
import { withVariable } from '../../../../shared/project/edit/variables.ts';
import { changeObject } from '../../../../shared/project/steps/apply.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import {
  editStack,
  editWithoutUndo,
  FAST,
  prepareEdit,
  replacing,
  untilReleased,
} from '../../../support/stack-edit.ts';
import { until } from '../../../support/until.ts';

let host: EngineHost;
let engine: Engine;
const refusalsOf = async (...given: Parameters<typeof checkChange>) =>
  (await checkChange(...given)).refusals;

test.before(async () => {
  host = await EngineHost.start();
  engine = new Engine(`unix://${host.socketPath}`);
});
test.after.always(() => host?.close());

/** The test host has no registry, so a service with data accepts a new image only by its digest. */
const DIGEST = `@sha256:${'3'.repeat(64)}`;
const BUILT = `app:0123456789ab@sha256:${'1'.repeat(64)}`;

/** Returns what the CLI would deploy from a directory with these files. */
async function cliChange(
  stack: string,
  files: Record<string, string>,
  roots = ['compose.yaml'],
  prune = false,
) {
  const pathOf = (name: string) => join(host.folder, stack, name);
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(pathOf(name)), { recursive: true });
    writeFileSync(pathOf(name), text);
  }
  const source = await readProject(roots.map(pathOf), []);
  const options = {
    stack,
    imageRules: { resolve: 'changed' },
    prune,
    acceptChanges: false,
  } as const;
  const loaded = await resolveProject(engine, source, options);
  const images = new Map(loaded.builds.map(({ service }) => [service, BUILT]));
  return stackChange(engine, await loaded.withImages(images));
}

async function deploy(change: StackChange): Promise<void> {
  await applyEdit(engine, { ...change, ...change.storage });
  await untilReleased(engine, change.stack);
}

const specOf = async (name: string) => (await engine.get<ServiceJson>(`/services/${name}`)).Spec;
const containerOf = async (name: string) => (await specOf(name)).TaskTemplate.ContainerSpec;
const stepsOf = ({ steps }: Pick<StackChange, 'steps'>) =>
  steps.map(({ kind, name }) => `${kind} ${name}`);

function withEnv(spec: ServiceSpecJson, Env: string[]): ServiceSpecJson {
  const { TaskTemplate } = spec;
  return {
    ...spec,
    TaskTemplate: { ...TaskTemplate, ContainerSpec: { ...TaskTemplate.ContainerSpec, Env } },
  };
}

test.serial(
  "an edit of the CLI's files keeps builds, shipped files, secrets and later changes",
  async (t) => {
    Object.assign(process.env, {
      COLOR: 'red',
      PASSED: 'on',
      BUILD_TOKEN: 't',
      DB_KEY: 'k',
      UNRELATED: 'u',
    });
    const files = {
      'compose.yaml': `include: [db/compose.yaml]
services:
  web:
    build: {context: ., args: {TOKEN: "\${BUILD_TOKEN:?}"}}
    env_file: web.env
    environment: [COLOR=$COLOR, PASSED, SIZE=$SIZE]
    volumes: [./conf:/conf:ro, ./data:/data]
    secrets: [key, token]
    depends_on: [db]
    ${FAST}
  worker: {image: cli-web, ${FAST}}
secrets: {key: {file: key.txt}, token: {environment: DB_KEY}}`,
      'production.yaml': 'services: {web: {labels: {tier: front}}}',
      'db/compose.yaml': `services: {db: {image: "db:1", ${FAST}}}`,
      'web.env': 'MODE=fast\n',
      '.env': 'SIZE=3\nSPARE=1\n',
      'conf/app.conf': 'a',
      'data/seed': 'b',
      'key.txt': 'c',
    };
    const roots = ['compose.yaml', 'production.yaml'];
    await deploy(await cliChange('cli', files, roots));
    const { stored } = await readDeployed(engine, 'cli');
    t.deepEqual(Object.keys(stored?.Files ?? {}).sort(), [
      'compose.yaml',
      'db/compose.yaml',
      'production.yaml',
    ]);
    t.deepEqual(stored?.Variables, { COLOR: 'red', PASSED: 'on', SIZE: '3' });
    t.deepEqual(stored?.EnvFiles, { 'web.env': 'MODE=fast\n' });
    t.deepEqual(stepsOf(await editStack(engine, 'cli', (source) => source)), []);

    // The edit gives the same spec as the CLI does for the same variable.
    t.deepEqual(
      stepsOf(await editStack(engine, 'cli', (source) => withVariable(source, 'COLOR', 'blue'))),
      ['update cli_web'],
    );
    process.env.COLOR = 'blue';
    t.deepEqual(stepsOf(await cliChange('cli', files, roots)), []);

    await changeObject<ServiceJson>(engine, '/services/cli_web', (spec) => ({
      ...withEnv(spec, ['COLOR=blue', 'DEBUG=1', 'MODE=slow', 'SIZE=3']),
      Mode: { Replicated: { Replicas: 0 } },
    }));
    await engine.remove('/services/cli_worker');
    const before = await specOf('cli_web');
    t.deepEqual(
      stepsOf(await editStack(engine, 'cli', (source) => withVariable(source, 'SIZE', '4'))),
      ['update cli_web'],
    );
    t.deepEqual(
      await specOf('cli_web'),
      withEnv(before, ['COLOR=blue', 'MODE=slow', 'SIZE=4', 'DEBUG=1']),
    );

    const secret = await editStack(engine, 'cli', (source) =>
      withVariable(source, 'DB_KEY', 'new'),
    );
    t.regex(stepsOf(secret).join(), /^create-secret cli_token\.\w+,update cli_web$/);
    const { errors } = await prepareEdit(engine, 'cli', (source) =>
      replacing('key.txt', 'other.txt')(replacing('context: .', 'context: app')(source)),
    );
    t.deepEqual(errors, [
      'compose.yaml:4: services.web.build: only a deployment can build images: use "shoal deploy", or replace the build with an image',
      'secrets.key.file: the file other.txt does not exist',
    ]);
  },
);

test.serial('a pasted file gets the meaning that the CLI gives it', async (t) => {
  const text = `services:
  app:
    image: "app:\${TAG:-1}"
    env_file: .env
    volumes: [./data:/data, cache:/cache, /tmp/scratch]
    secrets: [password]
    configs: [page]
    ${FAST}
  backup: {image: "backup:1", volumes: ["./data:/data:ro"], ${FAST}}
  probe: {image: probe, network_mode: host, ${FAST}}
volumes: {cache: {}}
secrets: {password: {environment: APP_PASSWORD}}
configs: {page: {content: "hello $GREETED"}}`;
  const EnvFiles = { '.env': 'GREETED=you\nAPP_PASSWORD="a b"\n' };
  const { summary, needs } = await editStack(engine, 'pasted', () => ({
    ...sourceWith(text),
    EnvFiles,
  }));
  t.regex(
    summary.map(({ text }) => text).join('\n'),
    /bind \.\/data: volume pasted_bind-data-\w+, which starts empty/,
  );
  const change = await cliChange('pasted', { 'compose.yaml': text, ...EnvFiles });
  t.deepEqual([stepsOf(change), change.notes, change.needs], [[], [], needs]);
  // The variables file is also an env file, so it stays the only place of its variables.
  t.like(change.source, { VariablesFile: '.env', EnvFiles });
  t.deepEqual(change.source?.Variables, {});

  const edit = replacing('network_mode: host', 'networks: [default]');
  t.deepEqual(stepsOf(await editStack(engine, 'pasted', edit)), ['update pasted_probe']);
  t.is((await specOf('pasted_probe')).TaskTemplate.Networks?.length, 1);
});

test.serial('a pasted file reads neither files nor variables of this machine', async (t) => {
  const path = join(host.folder, 'host.env');
  writeFileSync(path, 'A=1');
  const { errors, missingFiles } = await prepareEdit(engine, 'local', () =>
    sourceWith(`include: [${path}]
services:
  web:
    image: web
    env_file: app.env
    hostname: \${PATH:?}
    volumes: [~/data:/data]
    secrets: [key]
secrets: {key: {file: ${path}}}`),
  );
  t.deepEqual(errors, [
    'a path starts with "~", but the variable HOME is not set: set it, or use a path such as ./data',
    `compose.yaml:1: the file ${path} does not exist`,
    'compose.yaml:5: app.env does not exist',
    'compose.yaml:6: variable PATH is not set',
    `secrets.key.file: the file ${path} does not exist`,
  ]);
  t.true(missingFiles.includes('app.env'));
});

// The fake hosts reject the tasks of an image whose name starts with `missing`.
const ORDERED = `services:
  db: {image: "db:1", ${FAST}}
  web: {image: "web:1", depends_on: [db], ${FAST}}`;

test.serial(
  'a failed dependency stops an edit, the next edit completes it, and a rollback restores the files',
  async (t) => {
    const first = sourceWith(ORDERED);
    await editStack(engine, 'order', () => first);
    await editWithoutUndo(engine, 'order', (source) =>
      replacing('web:1', 'web:2')(replacing('db:1', 'missing')(source)),
    );
    t.regex((await containerOf('order_web'))?.Image ?? '', /^web:1@/);
    const { notes } = await editStack(engine, 'order', replacing('missing', 'db:2'));
    t.true(
      notes.includes('release 2 has not applied its changes to order_web, so they are included'),
    );
    t.regex((await containerOf('order_web'))?.Image ?? '', /^web:2/);

    await engine.post('/stacks/order/rollback', { To: 1 });
    await untilReleased(engine, 'order');
    t.deepEqual((await readDeployed(engine, 'order')).stored, first);
    await editStack(engine, 'order', replacing('services:', '# A comment\nservices:'));
    const { release, stored } = await readDeployed(engine, 'order');
    t.deepEqual([release?.Number, stored?.Files['compose.yaml']], [4, `# A comment\n${ORDERED}`]);
  },
);

test.serial(
  "a release without files gets a generated file with the release's dependencies",
  async (t) => {
    const text = `${ORDERED}\n  files: {image: files, volumes: [./conf:/conf:ro, ./data:/data], ${FAST}}`;
    await deploy({
      ...(await cliChange('old', { 'compose.yaml': text, 'conf/a': 'a' })),
      source: undefined,
    });
    t.is((await readDeployed(engine, 'old')).stored, undefined);
    const edit = await editStack(engine, 'old', replacing('web:1', 'web:2'));
    t.deepEqual(
      [stepsOf(edit), edit.needs],
      [['update old_web'], [{ service: 'old_web', on: 'old_db', until: 'started' }]],
    );
    const again = await editStack(
      engine,
      'old',
      replacing('image: files', `image: files${DIGEST}`),
    );
    t.deepEqual(
      again.difference.filter(({ kind }) => kind === 'added').map(({ text }) => text.trim()),
      [`image: files${DIGEST}`],
    );
  },
);

test.serial(
  "Docker's client replaces the stored files, and its services keep their meaning",
  async (t) => {
    await editStack(engine, 'stock', () => sourceWith(ORDERED));
    const path = join(host.folder, 'stock.yaml');
    writeFileSync(
      path,
      'services: {web: {image: "web:1", environment: {A: "1"}, volumes: ["/srv/gone:/srv"], deploy: {update_config: {monitor: 1ms}}}}',
    );
    const { code, stderr } = await host.docker([
      'stack',
      'deploy',
      '-d',
      '--resolve-image',
      'never',
      '-c',
      path,
      'stock',
    ]);
    t.is(code, 0, stderr);
    const deployed = await readDeployed(engine, 'stock');
    t.is(deployed.stored, undefined);
    t.regex(generatedSource(deployed).Files['compose.yaml'] ?? '', /A: "1"/);
    const before = await specOf('stock_web');
    const edit: (source: Source) => Source = replacing('A: "1"', 'A: "2"');
    t.deepEqual(stepsOf(await editStack(engine, 'stock', edit)), ['update stock_web']);
    const Labels = { ...before.Labels, 'stack.meaning': 'swarm' };
    t.deepEqual(await specOf('stock_web'), { ...withEnv(before, ['A=2']), Labels });
  },
);

const database = (volume: string) => `services:
  db:
    image: db:1
    volumes: ["data:/data"]
    deploy: {update_config: {order: start-first, monitor: 1ms}}
volumes: {data: ${volume}}`;

const warningsOf = async (stack: string) =>
  (await readDeployed(engine, stack)).release?.Warnings.join() ?? '';

test.serial("the editor's preview and a comparison have the managers' warnings", async (t) => {
  const { edit } = await prepareEdit(engine, 'warned', () => sourceWith(database('{}')));
  const change = await cliChange('warned', { 'compose.yaml': database('{}') });
  for (const review of [
    edit && (await reviewEdit(engine, edit)),
    await checkChange(engine, change),
  ])
    t.regex(
      review?.warnings.join() ?? '',
      /^warned_db: updates use stop-first instead of start-first/,
    );
});

test.serial(
  'an edit that marks a volume as shared replaces no task, and ends the warning',
  async (t) => {
    await editStack(engine, 'marked', () => sourceWith(database('{}')));
    t.regex(await warningsOf('marked'), /marked_db: updates use stop-first instead of start-first/);
    const { steps } = await editStack(engine, 'marked', replacing('{}', '{x-shared: true}'));
    t.like(steps, [{ kind: 'update', replaces: false }]);
    t.is((await specOf('marked_db')).Labels?.['stack.shared-mounts'], '/data');
    t.is(await warningsOf('marked'), '');
  },
);

test.serial("an edit applies the gate for writing to a stack of Docker's client", async (t) => {
  const { Warnings } = await engine.post<{ Warnings: string[] }>('/services/create', {
    Name: 'plain_db',
    Labels: { 'com.docker.stack.namespace': 'plain' },
    TaskTemplate: {
      ContainerSpec: {
        Image: 'db:1',
        Mounts: [{ Type: 'volume', Source: 'plain_data', Target: '/data' }],
      },
    },
    UpdateConfig: { Parallelism: 1, Order: 'start-first', Monitor: 1e6 },
  });
  t.regex(Warnings.join(), /updates start first, so two tasks write to volume plain_data/);
  await editStack(engine, 'plain', replacing('db:1', `db${DIGEST}`));
  t.is((await specOf('plain_db')).Labels?.['stack.meaning'], 'swarm');
  t.regex(await warningsOf('plain'), /plain_db: updates use stop-first instead of start-first/);
});

test.serial(
  'the editor and the CLI refuse a second stack that names the same volume',
  async (t) => {
    const file = database('{name: live}');
    const message = /another stack writes to volume live/;
    await editStack(engine, 'first', () => sourceWith(file));
    await t.throwsAsync(
      editStack(engine, 'second', () => sourceWith(file)),
      { message },
    );
    const change = await cliChange('second', { 'compose.yaml': file });
    t.regex((await refusalsOf(engine, change)).join(), message);
    t.deepEqual(await refusalsOf(engine, change, { allowSharedVolumes: true }), []);
  },
);

test.serial("the editor writes another stack's host path once the user allows it", async (t) => {
  const file = database('{driver_opts: {type: none, o: bind, device: /srv/pg}}');
  await editStack(engine, 'owner', () => sourceWith(file));
  const { edit } = await prepareEdit(engine, 'guest', () => sourceWith(file));
  if (edit === undefined) return t.fail();
  const message = /another stack writes to \/srv\/pg/;
  const { refusals, lifted } = await reviewEdit(engine, edit);
  t.deepEqual(refusals, []);
  t.regex(String(lifted.allowSharedVolumes), message);
  await t.throwsAsync(applyEdit(engine, edit), { message });
  t.truthy(await applyEdit(engine, edit, { allowSharedVolumes: true }));
  await untilReleased(engine, 'guest');
});

test.serial('the CLI renames several members of a group only with --allow-downtime', async (t) => {
  const member =
    '{image: "db:1", x-availability-group: kv, deploy: {update_config: {monitor: 1ms}}}';
  const change = (first: string, second: string) => {
    const file = `services: {${first}: ${member}, ${second}: ${member}}`;
    return cliChange('members', { 'compose.yaml': file }, undefined, true);
  };
  await deploy(await change('a', 'b'));
  t.deepEqual(await refusalsOf(engine, await change('a', 'y')), []);
  const both = await change('x', 'y');
  t.regex((await refusalsOf(engine, both)).join(), /members_a, members_b .* would stop together/);
  t.deepEqual(await refusalsOf(engine, both, { allowDowntime: true }), []);
});

test.serial('an edit does not stop a service with data for an image that nobody has', async (t) => {
  const file = `services:
  db: {image: "db:1", volumes: ["rows:/data"], environment: {A: one}, ${FAST}}
  web: {image: "web:1", ${FAST}}
volumes: {rows: {}}`;
  await editStack(engine, 'typo', () => sourceWith(file));
  const errorsOf = async (old: string, next: string) =>
    (await prepareEdit(engine, 'typo', replacing(old, next))).errors.join();
  t.regex(
    await errorsOf('db:1', 'db:typo'),
    /^cannot apply image db:typo of typo_db: no node has it.*set pull_policy: missing$/,
  );
  t.is(await errorsOf('"db:1"', '"db:typo", pull_policy: missing'), '');
  t.is(await errorsOf('web:1', 'web:typo'), '');

  // The service keeps an image that was set outside of its file, so the file's tag is not pulled.
  await changeObject<ServiceJson>(engine, '/services/typo_db', (spec) => ({
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      ContainerSpec: { ...spec.TaskTemplate.ContainerSpec, Image: 'db:2' },
    },
  }));
  t.is(await errorsOf('A: one', 'A: two'), '');
});

test.serial(
  'an edit is refused if another deployment has started since it was prepared',
  async (t) => {
    await editStack(engine, 'race', () => sourceWith(ORDERED));
    const { edit } = await prepareEdit(engine, 'race', replacing('web:1', 'web:2'));
    await editStack(engine, 'race', replacing('db:1', 'db:2'));
    if (edit === undefined) return t.fail();
    await t.throwsAsync(applyEdit(engine, edit), { message: /got release 2 in the meantime/ });
    t.regex((await readDeployed(engine, 'race')).stored?.Files['compose.yaml'] ?? '', /db:2/);
  },
);

const ROLLING = `services:
  db: {image: "db:1", ${FAST}}
  web: {image: "web:1", depends_on: [db], ${FAST.replace('{monitor', '{failure_action: rollback, monitor')}}`;

const untilRolledBack = (service: string) =>
  until('the rollback', async () => {
    const { UpdateStatus } = await engine.get<ServiceJson>(`/services/${service}`);
    return UpdateStatus?.State === 'rollback_completed';
  });
const failureOf = (stack: string) =>
  releaseFailed(host.store, host.store.byKey('release', 'stack', stack)).cause;

test.serial('a failed edit is rolled back, together with the stored files', async (t) => {
  await editStack(engine, 'undone', () => sourceWith(ORDERED));
  await editStack(engine, 'undone', replacing('web:1', 'missing'));
  const { newest, stored } = await readDeployed(engine, 'undone');
  t.like(newest, { Kind: 'undo', State: 'deployed', RollbackTo: 1 });
  t.is(stored?.Files['compose.yaml'], ORDERED);
});

test.serial(
  'after the rollback of a service, an edit starts from the files that the stack runs',
  async (t) => {
    await editStack(engine, 'back', () => sourceWith(ROLLING));
    await editWithoutUndo(engine, 'back', replacing('web:1', 'missing'));
    await untilRolledBack('back_web');
    t.regex(failureOf('back') ?? '', /^release 2 failed and is rolled back: /);
    const { newest, stored } = await readDeployed(engine, 'back');
    t.like(newest, { Number: 2, RolledBack: ['back_web'], RevertedTo: 1 });
    t.is(stored?.Files['compose.yaml'], ROLLING);
    const { steps } = await editStack(engine, 'back', replacing('db:1', 'db:2'));
    t.deepEqual([steps.map(({ name }) => name), failureOf('back')], [['back_db'], undefined]);
  },
);

test.serial(
  'an edit of another service does not deploy a version that was rolled back',
  async (t) => {
    await editStack(engine, 'mixed', () => sourceWith(ROLLING));
    await editWithoutUndo(engine, 'mixed', (source) =>
      replacing('web:1', 'missing')(replacing('db:1', 'db:2')(source)),
    );
    await untilRolledBack('mixed_web');
    t.is((await readDeployed(engine, 'mixed')).newest?.RevertedTo, undefined);
    const { steps } = await editStack(engine, 'mixed', replacing('db:2', 'db:3'));
    t.deepEqual(
      steps.map(({ name }) => name),
      ['mixed_db'],
    );
  },
);

test.serial(
  'the manual rollback of the changed service ends the problem of a failed release',
  async (t) => {
    await editStack(engine, 'manual', () => sourceWith(ORDERED));
    await editWithoutUndo(engine, 'manual', replacing('web:1', 'missing'));
    t.regex(failureOf('manual') ?? '', /^release 2 failed: /);
    await changeObject(engine, '/services/manual_web', (spec) => spec, '&rollback=previous');
    await untilRolledBack('manual_web');
    t.is(failureOf('manual'), undefined);
  },
);

test.serial('the CLI and the dashboard refuse the settings that they cannot apply', async (t) => {
  const fileWith = ({ keys = '', network = '', volume = '' }) =>
    `services: {web: {image: "web:1${DIGEST}", volumes: ["v:/v:ro"], ${FAST}, ${keys}}}
networks: {default: {${network}}}
volumes: {v: {${volume}}}`;
  await deploy(await cliChange('fixed', { 'compose.yaml': fileWith({}) }));
  for (const [parts, refusal] of [
    [{ keys: 'runtime: runsc' }, /compose.yaml:1: services.web.runtime cannot be applied/],
    [{ network: 'internal: true' }, /^cannot change internal of .* "name: fixed_default-2"/],
    [{ volume: 'driver_opts: {type: tmpfs, device: tmpfs}' }, /^cannot change .* volume fixed_v/],
  ] as const) {
    const change = await cliChange('fixed', { 'compose.yaml': fileWith(parts) });
    const { errors } = await prepareEdit(engine, 'fixed', replacing(fileWith({}), fileWith(parts)));
    for (const refusals of [await refusalsOf(engine, change), errors]) {
      t.is(refusals.length, 1);
      t.regex(refusals.join(), refusal);
    }
  }
  const renamed = fileWith({ network: 'internal: true, name: fixed_default-2' });
  await editStack(engine, 'fixed', replacing(fileWith({}), renamed));
  const again = await cliChange('fixed', { 'compose.yaml': renamed });
  t.deepEqual([stepsOf(again), again.refusals], [[], []]);

  // A generated file omits `internal`, which does not request its removal.
  const plain = fileWith({ network: 'internal: true' });
  await deploy(await cliChange('inner', { 'compose.yaml': plain }));
  await engine.remove('/stacks/inner/releases');
  const edited = await prepareEdit(engine, 'inner', (base) => {
    t.true(base.Generated);
    return replacing('/v:ro', '/w:ro')(base);
  });
  t.deepEqual(edited.errors, []);
});
