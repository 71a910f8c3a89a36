// Deploys clones of a repository and follows its branches, against the API with the real control plane.
import { execFile } from 'node:child_process';
import anyTest, { type ExecutionContext, type TestFn } from 'ava';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { sourceActions } from '../../../manager/model/services/git-sources.ts';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { gitRepository } from '../../support/git-clone.ts';

type Context = { host: EngineHost };
const test = anyTest as TestFn<Context>;

const QUICK = 'deploy: {update_config: {monitor: 1ms}}';
const DEPLOY = 'deploy --resolve-image never';

function shoal(t: ExecutionContext<Context>, cwd: string, line: string) {
  return new Promise<{ code: unknown; text: string }>((resolve) => {
    const all = [CLI, '--host', `unix://${t.context.host.socketPath}`, ...line.split(' ')];
    execFile(process.execPath, all, { cwd }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, text: stderr + stdout }),
    );
  });
}

async function ok(t: ExecutionContext<Context>, cwd: string, line: string): Promise<string> {
  const { code, text } = await shoal(t, cwd, line);
  t.is(code, 0, text);
  return text;
}

/** Makes a stack follow the branch `main`, as if the cluster had deployed a commit of it. */
async function followed(t: ExecutionContext<Context>, stack: string, settings = {}) {
  const { socketPath, store, writer } = t.context.host;
  const body = { URL: `https://example.com/${stack}.git`, Branch: 'main', ...settings };
  await new Engine(`unix://${socketPath}`).post(`/stacks/${stack}/git`, body);
  const source = store.get('gitSource', stack);
  if (source) await writer.write(sourceActions({ ...source, deployedCommit: '1'.repeat(40) }));
}

test.before(async (t) => {
  t.context.host = await EngineHost.start();
});
test.after.always((t) => t.context.host?.close());

test.serial('another clone changes nothing, and a change warns that it pauses Git', async (t) => {
  const { directory, clone, commit } = gitRepository(t, 'site', {
    'compose.yaml': `services: {web: {image: web, volumes: ["./conf:/conf:ro"], ${QUICK}}}`,
    'conf/site.conf': 'listen 80;',
    'conf/start': '#!/bin/sh',
  });
  await ok(t, directory, DEPLOY);
  await followed(t, 'site');
  t.notRegex(await ok(t, clone('077'), DEPLOY), /pauses|Updat/);
  t.is(t.context.host.store.get('gitSource', 'site')?.paused, '');

  commit({ 'conf/site.conf': 'listen 81;' });
  t.regex(
    await ok(t, directory, DEPLOY),
    /Warning: this deployment pauses the deployments from the Git branch main.*Updating service/s,
  );
  t.regex(t.context.host.store.get('gitSource', 'site')?.paused ?? '', /manually/);
});

test.serial('a service gets the hash of a commit only if it restarts anyway', async (t) => {
  const file = (mode: string) => `services:
  web: {image: web, environment: {RELEASE: "v-\${SHOAL_COMMIT}", MODE: ${mode}}, ${QUICK}}
  worker: {image: web, environment: [SHOAL_COMMIT], ${QUICK}}
  tagged: {image: "web:\${SHOAL_COMMIT}", ${QUICK}}`;
  const { directory, first, commit } = gitRepository(t, 'app', { 'compose.yaml': file('a') });
  const container = (name: string) =>
    t.context.host.store.byName('service', `app_${name}`)?.spec?.task?.container;
  await ok(t, directory, DEPLOY);
  const second = commit({ 'compose.yaml': file('b') });
  await ok(t, directory, DEPLOY);
  t.deepEqual(container('web')?.env.toSorted(), ['MODE=b', `RELEASE=v-${second}`]);
  t.deepEqual(container('worker')?.env, [`SHOAL_COMMIT=${first}`]);
  t.is(container('tagged')?.image, `web:${second}`);
});

test.serial('a second branch becomes an environment, or needs --switch', async (t) => {
  const { directory } = gitRepository(t, 'shop', { 'compose.yaml': 'services: {a: {image: a}}' });
  const sourceOf = (stack: string) => t.context.host.store.get('gitSource', stack);
  await followed(t, 'shop', { Token: 'first', Path: 'app', UseHosts: true, EnvFiles: ['a.env'] });
  const refused = await shoal(t, directory, 'git follow https://example.com/shop.git --branch qa');
  t.is(refused.code, 1);
  t.is(sourceOf('shop')?.settings?.branch, 'main');
  t.regex((await shoal(t, directory, 'git status --environment qa')).text, /"qa" not found/);

  const [, advice = ''] = /run "shoal (.*)"/.exec(refused.text) ?? [];
  t.is(advice, 'git follow --branch qa --environment qa');
  await ok(t, directory, `${advice} --detach`);
  t.like(sourceOf('shop-qa'), {
    settings: { branch: 'qa', environment: 'qa', path: 'app', mayUseHosts: false },
    credential: sourceOf('shop')?.credential,
  });
  t.deepEqual(sourceOf('shop-qa')?.settings?.envFiles, []);
  t.regex(await ok(t, directory, 'git status --environment qa'), /^Stack: +shop-qa$/m);

  const outside = t.context.host.folder;
  const { text } = await shoal(t, outside, 'git follow --stack shop --branch fix/1');
  await ok(t, outside, `${/run "shoal (.*)"/.exec(text)?.[1]} --detach`);
  t.like(sourceOf('shop-fix-1')?.settings, { branch: 'fix/1', environment: 'fix-1' });

  await ok(t, directory, 'git follow --branch next --switch --detach');
  t.like(sourceOf('shop')?.settings, { branch: 'next', path: 'app' });
});
