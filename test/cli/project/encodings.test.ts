// Deploys one project in each encoding, through the client, from Git and with stored env files in the editor.

import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { GitSettings } from '../../../shared/gen/shoal/v1/objects.ts';
import { type DeployJob, GIT_DEPLOY_COMMAND } from '../../../shared/git/protocol.ts';
import { sourceWith } from '../../../shared/project/edit/source.ts';
import { changeValues } from '../../../shared/project/values/stored.ts';
import { CLI } from '../../support/cli.ts';
import { GUESSED_FORMS, SUPPORTED_FORMS } from '../../support/encodings.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { editStack, FAST } from '../../support/stack-edit.ts';

/** A deployment from Git would look up a tag in its registry. */
const DIGEST = `@sha256:${'a'.repeat(64)}`;
const PROJECT: Readonly<Record<string, string>> = {
  'compose.yaml': `include: [included.yaml]
services:
  web:
    extends: {file: base.yaml, service: base}
    env_file: [web.env, {path: raw.env, format: raw}]
    environment:
      INTERPOLATED: \${FIRST}
      BLOCK: |
        größe
        two
`,
  'base.yaml': `services:\n  base:\n    image: web${DIGEST}\n    environment: [EXTENDED=é]\n    ${FAST}\n`,
  'included.yaml': `services:\n  db:\n    image: db${DIGEST}\n    environment: [INCLUDED=ü]\n    ${FAST}\n`,
  '.env': 'FIRST=dotenv ñ\n',
  'other.env': 'FIRST=flag ñ\n',
  'web.env': 'FILE="one\ntwo"\nLAST=é\n',
  'raw.env': 'RAW=é\n',
};
const variables = (first: string) => ({
  web: [
    'BLOCK=größe\ntwo\n',
    'EXTENDED=é',
    'FILE=one\ntwo',
    `INTERPOLATED=${first} ñ`,
    'LAST=é',
    'RAW=é',
  ],
  db: ['INCLUDED=ü'],
});

let host: EngineHost;
let engine: Engine;
test.before(async () => {
  host = await EngineHost.start();
  engine = new Engine(`unix://${host.socketPath}`);
});
test.after.always(() => host?.close());

/** Writes the project, and returns a function that runs the client in its directory. */
function checkout(name: string, encode: (text: string, file: string) => Buffer) {
  const cwd = join(host.folder, name);
  mkdirSync(cwd, { recursive: true });
  for (const [file, text] of Object.entries(PROJECT))
    writeFileSync(join(cwd, file), encode(text, file));
  const env = { DOCKER_HOST: `unix://${host.socketPath}`, DOCKER_CONFIG: host.folder };
  return async (...args: string[]) =>
    (await promisify(execFile)(process.execPath, [CLI, ...args], { cwd, env })).stdout;
}

const envOf = (service: string) =>
  host.store.byName('service', service)?.spec?.task?.container?.env.toSorted();

test.serial('the client makes the same plan for every supported form', async (t) => {
  const plan = (encode: (text: string) => Buffer) =>
    checkout('shop', encode)('stack', 'diff', '--resolve-image', 'never');
  await checkout('shop', (text) => Buffer.from(text))('deploy', '--resolve-image', 'never');
  t.deepEqual({ web: envOf('shop_web'), db: envOf('shop_db') }, variables('dotenv'));
  const clean = await plan((text) => Buffer.from(text));
  t.regex(clean, /no changes/i);
  for (const [form, encode] of Object.entries(SUPPORTED_FORMS))
    t.is(await plan(encode), clean, form);
});

test.serial('a commit deploys the same services in every supported form', async (t) => {
  for (const [index, [form, encode]] of Object.entries(SUPPORTED_FORMS).entries()) {
    const stack = `git${index}`;
    const job: DeployJob = {
      stack,
      hash: 'a'.repeat(40),
      subject: form,
      settings: GitSettings.fromPartial({ envFiles: ['other.env'] }),
      approval: undefined,
      isFirst: true,
      retries: 0,
      images: {},
      submodules: [],
    };
    const [jobPath, resultPath] = [join(host.folder, 'job'), join(host.folder, 'result')];
    writeFileSync(jobPath, JSON.stringify(job));
    await checkout(stack, encode)(GIT_DEPLOY_COMMAND, jobPath, resultPath);
    t.like(JSON.parse(readFileSync(resultPath, 'utf8')), { outcome: { kind: 'done' } }, form);
    t.deepEqual({ web: envOf(`${stack}_web`), db: envOf(`${stack}_db`) }, variables('flag'), form);
  }
});

test.serial('the editor reads a stored env file in every supported form', async (t) => {
  const source = sourceWith(
    `services:\n  web:\n    image: web:1\n    env_file: web.env\n    ${FAST}`,
  );
  for (const [index, [form, encode]] of Object.entries(SUPPORTED_FORMS).entries()) {
    const Files = { 'web.env': encode(PROJECT['web.env'] ?? '').toString('base64') };
    await changeValues(engine, `edit${index}`, { Files });
    await editStack(engine, `edit${index}`, () => source);
    t.deepEqual(envOf(`edit${index}_web`), ['FILE=one\ntwo', 'LAST=é'], form);
  }
});

test.serial('a file in another encoding is named, and nothing is deployed', async (t) => {
  for (const [name, form] of [
    ['compose.yaml', 'windows-1252'],
    ['included.yaml', 'UTF-16BE without a mark'],
    ['.env', 'UTF-16LE without a mark'],
    ['web.env', 'windows-1252'],
  ] as const) {
    const shoal = checkout('bad', (text, file) =>
      file === name ? GUESSED_FORMS[form](text) : Buffer.from(text),
    );
    await t.throwsAsync(shoal('deploy', '--resolve-image', 'never'), {
      message: new RegExp(`${name}\\b.*the file is not UTF-8 text: save it as UTF-8`),
    });
  }
  t.is(envOf('bad_db'), undefined);
});
