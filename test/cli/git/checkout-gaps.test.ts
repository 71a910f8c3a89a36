// Runs the client of a deployment from Git in checkouts that lack submodules or have LFS pointers, with the real control plane.
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { GitSettings } from '../../../shared/gen/shoal/v1/objects.ts';
import { type ClientResult, GIT_DEPLOY_COMMAND } from '../../../shared/git/protocol.ts';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';

const POINTER = `version https://git-lfs.github.com/spec/v1\noid sha256:${'0'.repeat(64)}\nsize 9\n`;

let host: EngineHost;
test.before(async () => {
  host = await EngineHost.start();
});
test.after.always(() => host?.close());

/** Deploys the directory `site`. A name that ends with a slash is a submodule, and a text that starts with `->` is a link. */
async function outcomeOf(files: Readonly<Record<string, string>>, submodules: string[] = []) {
  const work = mkdtempSync(join(host.folder, 'git-'));
  const [cwd, job, result] = [join(work, 'checkout'), join(work, 'job'), join(work, 'result')];
  for (const [name, text] of Object.entries(files)) {
    const path = join(cwd, name);
    mkdirSync(name.endsWith('/') ? path : dirname(path), { recursive: true });
    if (text.startsWith('->')) symlinkSync(text.slice(2), path);
    else if (!name.endsWith('/')) writeFileSync(path, text);
  }
  const settings = GitSettings.fromPartial({ path: 'site' });
  const commit = { hash: 'a'.repeat(40), subject: '', isFirst: true, retries: 0, images: {} };
  writeFileSync(job, JSON.stringify({ stack: 'shop', settings, ...commit, submodules }));
  const env = { ...process.env, DOCKER_HOST: `unix://${host.socketPath}` };
  await promisify(execFile)(process.execPath, [CLI, GIT_DEPLOY_COMMAND, job, result], { cwd, env });
  const { outcome } = JSON.parse(readFileSync(result, 'utf8')) as ClientResult;
  if (outcome?.kind === 'incomplete') return outcome.submodules.toSorted();
  return outcome && 'message' in outcome ? `${outcome.kind}: ${outcome.message}` : outcome?.kind;
}

const web = (settings: string, more = '') => ({
  'site/compose.yaml': `services: {web: {${settings}}}\n${more}`,
});

test('the client asks for the submodules in binds, env files and builds, and for no others', async (t) => {
  const needed = ['env', 'extra', 'linked', 'public/theme', 'site/app/vendor', 'site/conf'];
  const others = ['mobile', 'site/docs', 'site/app/ignored', 'site/app/skipped'];
  const files = {
    ...web(`
      build: {context: app, additional_contexts: {extra: ../extra}},
      volumes: ["../public:/www:ro", "./conf/nginx.conf:/etc/nginx.conf:ro"],
      env_file: [{path: ../env/web.env, required: false}, {path: link.env, required: false}]`),
    'site/link.env': '->../linked/web.env',
    'site/app/Dockerfile': 'FROM scratch',
    'site/app/.dockerignore': 'ignored',
    ...Object.fromEntries([...needed, ...others].map((path) => [`${path}/`, ''])),
  };
  t.deepEqual(await outcomeOf(files, ['site/app/skipped']), needed);
});

for (const [subject, files, path] of [
  ['the project', {}, 'site'],
  ['an included file', { 'site/compose.yaml': 'include: [../base/compose.yaml]' }, 'base'],
  ['a config', web('image: web, configs: [c]', 'configs: {c: {file: ../conf/a/c.txt}}'), 'conf'],
  ['a Dockerfile', web('build: {context: ., dockerfile: ../ci/Dockerfile}'), 'ci'],
] as const) {
  test(`the client asks for the submodule that contains ${subject}`, async (t) => {
    t.deepEqual(await outcomeOf({ ...files, [`${path}/`]: '', 'other/': '' }), [path]);
  });
}

test('the LFS pointers in binds and builds fail a commit, and other pointers do not count', async (t) => {
  const outcome = await outcomeOf({
    ...web('build: app, volumes: ["../public:/www:ro"]'),
    'public/logo.png': POINTER,
    'public/about-lfs.md': `A pointer looks like this:\n${POINTER}`,
    'site/app/Dockerfile': 'FROM scratch',
    'site/app/.dockerignore': '*.psd',
    'site/app/model.bin': POINTER,
    'site/app/logo.psd': POINTER,
    'site/manual.pdf': POINTER,
  });
  t.regex(String(outcome), /^failed: public\/logo.png, site\/app\/model.bin are stored in Git LFS/);
});

test('an LFS pointer as a secret fails a commit before anything is created', async (t) => {
  const files = web('image: web, secrets: [key]', 'secrets: {key: {file: ../tls.key}}');
  const outcome = await outcomeOf({ ...files, 'tls.key': POINTER });
  t.regex(String(outcome), /^failed: tls.key is stored in Git LFS/);
  t.deepEqual([host.store.count('secret'), host.store.count('service')], [0, 0]);
});
