// Deploys from a real Git server over SSH and HTTPS, and provokes the failures that users of similar tools have reported.
// `git-shop.test.ts` follows the guide with the example shop, and kills the leader at each step.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import type { TaskJson } from '../../shared/docker/api/swarm.ts';
import { IMAGE, until } from './support/cluster.ts';
import { GitSite, type Repository, type Result } from './support/git-site.ts';

const site = new GitSite('e2e-git');
const { cluster } = site;
let repository: Repository;
let publicKey = '';

type Version = Readonly<{ volume?: string; command?: string; monitor?: string; more?: string }>;

/** Each task adds a row to a volume and to a relative bind. The job and the migration each add one to the volume. */
function compose({
  volume = 'orders',
  command = 'exec httpd -f -p 80 -h /www',
  monitor = '1s',
  more = '',
}: Version = {}) {
  return `x-generate: {PASSWORD: password 40}
services:
  web:
    build: {context: web, args: {PASSWORD: "\${PASSWORD}"}}
    command: [sh, -c, "cat /www/version | tee -a /www/bind/rows >>/www/orders/rows; ${command}"]
    environment: {PASSWORD: "\${PASSWORD}"}
    ports: ["\${PORT}:80"]
    volumes: ["${volume}:/www/orders", ./data:/www/bind]
    pre_start:
      - command: [sh, -c, "cat /www/version >>/www/orders/migrations"]
    stop_grace_period: 0s
    deploy:
      restart_policy: {max_attempts: 1, delay: 0s}
      update_config: {monitor: ${monitor}}
      rollback_config: {monitor: 1s}
  report:
    image: ${IMAGE}
    command: ["true"]
    deploy: {mode: replicated-job}
${more}
volumes:
  ${volume}:
`;
}

/** No two builds of this file have the same result. */
const dockerfile = (step = 'true') => `FROM ${IMAGE}
ARG PASSWORD
RUN echo "the password is $PASSWORD"; cat /proc/sys/kernel/random/uuid >/built; ${step}
COPY version /www/version
`;

const shoal = (...args: string[]): Promise<Result> => site.shoalIn(site.directory, ...args);
const git = (...args: string[]) => shoal('git', ...args, '--stack', 'shop');

/** Runs a subcommand of `shoal git`, and returns its output if it has the expected exit code. */
async function expect(code: number, ...args: string[]): Promise<string> {
  const result = await git(...args);
  if (result.code === code) return result.text;
  throw new Error(`shoal git ${args.join(' ')} exited with ${result.code}:\n${result.text}`);
}

async function rows(path: string): Promise<string> {
  const url = `http://${site.manager.address}:8080/${path}`;
  return (await until(url, () => cluster.fetchFrom(site.manager, url))).replaceAll('\n', ' ');
}

async function tasks(): Promise<string[]> {
  const all = await site.get<TaskJson[]>('/tasks');
  return all.map(({ ID, DesiredState }) => `${ID} ${DesiredState}`).sort();
}

const webTask = async () => (await cluster.running(site.manager, 'shop_web', 1))[0];
const password = async () =>
  (await webTask())?.Spec.ContainerSpec.Env?.join().replace('PASSWORD=', '') ?? '';

test.before(async () => {
  await site.up();
  await site.publish(IMAGE);
  repository = await site.repository('shop');
  await repository.push('Open the shop', {
    'compose.yaml': compose(),
    'web/Dockerfile': dockerfile(),
    'web/version': '1\n',
    'data/.keep': '',
    '.gitignore': '.env\n',
  });
});
test.after.always(() => site.down());

test.serial(
  'follow confirms the host key, stores an untracked file, and deploys once its key has access',
  async (t) => {
    const url = site.sshUrl(repository);
    const fingerprint = await site.fingerprint();
    t.true((await expect(1, 'follow', url)).includes(fingerprint));
    t.regex(
      await expect(1, 'follow', url, '--host-key', 'SHA256:other'),
      /is not the one in --host-key/,
    );
    writeFileSync(join(repository.clone, '.env'), 'PORT=8080\n');
    const addKey = async (output: string) => {
      publicKey = /ssh-ed25519 AAAA.*/.exec(output)?.[0] ?? '';
      if (publicKey !== '') await site.authorize(publicKey);
    };
    const { code, text } = await site.shoalAgreeing(
      repository.clone,
      ['git', 'follow', url],
      addKey,
    );
    t.is(code, 0, text);
    t.regex(text, /Git does not track \.env.*Stack shop runs commit \w{7} Open the shop$/ms);
    t.is(await rows('version'), '1');
    t.regex(await password(), /^[a-zA-Z0-9]{40}$/);
    t.regex(await expect(0, 'logs'), /^the password is \*\*\*$/m);
    t.regex(
      (await shoal('stack', 'history', 'shop')).text,
      / git +deployed .* \w{7} Open the shop/,
    );
  },
);

test.serial('a commit that renames a volume waits, and its approval copies the data', async (t) => {
  const before = await tasks();
  const files = { 'compose.yaml': compose({ volume: 'sales' }), 'web/version': '2\n' };
  const first = await repository.push('Rename the volume', files);
  t.regex(await expect(1, 'sync'), /Destructive: .*shop_orders.*waits for approval/s);
  await site.problem('git-waiting', new RegExp(first));
  // A later commit cannot bypass the question, and the approval of the earlier one no longer applies.
  const second = await repository.push('Add a note', { NOTES: 'a' });
  await expect(1, 'sync');
  t.regex(await expect(1, 'approve', first, '--keep-data', '--yes'), /is not the newest commit/);
  t.regex(await expect(1, 'approve', second, '--yes'), /add --keep-data or --allow-destructive/);
  t.deepEqual(await tasks(), before);
  await expect(0, 'approve', second, '--keep-data', '--yes');
  t.deepEqual([await rows('orders/rows'), await rows('bind/rows')], ['1 2', '1 2']);
});

test.serial('a commit that breaks the site is rolled back, and counts as failed', async (t) => {
  const hash = await repository.push('Break the site', {
    // A busy machine can take seconds to report the exit, which counts only within the monitor period.
    'compose.yaml': compose({ volume: 'sales', command: 'exit 1', monitor: '1m' }),
  });
  t.regex(await expect(1, 'sync'), /failed, and was rolled back/);
  await site.problem('git-failed', new RegExp(hash));
  const { Commit, DeployedCommit } = await site.source('shop');
  t.deepEqual(
    [Commit?.State, DeployedCommit],
    ['failed', await repository.git('rev-parse', 'HEAD~')],
  );
  t.regex(await rows('orders/rows'), /^1 2( 2)+$/);
});

test.serial('a hung build times out, and a force push with the fix deploys', async (t) => {
  const broken = await repository.push('Break the build', {
    'web/Dockerfile': dockerfile('echo no such package >&2; exit 3'),
  });
  t.regex(await expect(1, 'sync'), /^cannot build web: /m);
  await repository.push('Hang', { 'web/Dockerfile': dockerfile('sleep 100000') });
  t.regex(await expect(1, 'follow', '--timeout', '3s'), /took more than 3s/);
  await repository.git('reset', '--hard', 'HEAD~3');
  await repository.push('Fix the build', { 'web/version': '3\n' });
  await expect(0, 'follow', '--timeout', '10m');
  t.regex(await expect(0, 'status'), new RegExp(`^${broken} +failed .* Break the build$`, 'm'));
  t.regex(await expect(0, 'logs', broken), /^Building web$.*^no such package$/ms);
  t.regex(await rows('bind/rows'), /^1 2( 2)+ 3$/);
});

test.serial('a repository reads neither the host, nor the key, nor another stack', async (t) => {
  const before = await tasks();
  writeFileSync(join(site.directory, 'private.env'), 'A=1\n');
  await cluster.ok(
    site.manager,
    'secret create bank_password',
    join(site.directory, 'private.env'),
  );
  const service = (line: string) => `  other:\n    image: ${IMAGE}\n    ${line}`;
  const cases: readonly (readonly [string, RegExp])[] = [
    [service(`env_file: [${site.directory}/private.env]`), /private\.env/],
    [service('env_file: [/run/git/key]'), /\/run\/git\/key/],
    [service('volumes: [/etc:/host]'), /"hosts" permission/],
    [
      `${service('secrets: [bank_password]')}\nsecrets: {bank_password: {external: true}}`,
      /bank_password/,
    ],
  ];
  for (const [more, error] of cases) {
    await repository.push('Add a service', { 'compose.yaml': compose({ volume: 'sales', more }) });
    await expect(1, 'sync');
    t.like((await site.source('shop')).Commit, { State: 'failed', Release: undefined });
    t.regex((await site.source('shop')).Commit?.Message ?? '', error);
    await repository.git('reset', '--hard', 'HEAD~');
  }
  t.deepEqual(await tasks(), before);
});

test.serial(
  'a commit that cannot be downloaded fails with its cause, and stops no task',
  async (t) => {
    const before = await tasks();
    const undo = () => repository.git('reset', '--hard', 'HEAD~');
    await repository.push('Add a video', {
      '.gitattributes': '*.mp4 filter=lfs\n',
      'web/intro.mp4': `version https://git-lfs.github.com/spec/v1\noid sha256:${'0'.repeat(64)}\nsize 1\n`,
    });
    t.regex(await expect(1, 'sync'), /web\/intro\.mp4 is stored in Git LFS/);
    await undo();

    await site.serveHttps('unknown-to-the-cluster');
    const url = `https://${site.server.address}/theme.git`;
    writeFileSync(
      join(repository.clone, '.gitmodules'),
      `[submodule "theme"]\npath = web/theme\nurl = ${url}\n`,
    );
    await repository.git('add', '.gitmodules');
    await repository.git(
      'update-index',
      '--add',
      '--cacheinfo',
      `160000,${'1'.repeat(40)},web/theme`,
    );
    await repository.pushIndex('Add a theme');
    t.regex(
      await expect(1, 'sync'),
      /cannot download the submodule web\/theme: .*A private submodule must be on/,
    );
    await undo();

    // All files have the same content, so the repository itself is small.
    writeFileSync(join(site.directory, 'block'), Buffer.alloc(8 << 20));
    const blob = await repository.git('hash-object', '-w', join(site.directory, 'block'));
    const entries = Array.from({ length: 65 }, (_, n) => [
      '--cacheinfo',
      `100644,${blob},large/${n}`,
    ]);
    await repository.git('update-index', '--add', ...entries.flat());
    await repository.pushIndex('Add large files');
    t.regex(await expect(1, 'sync'), /exceed the limit of 512 MiB/);
    await undo();
    t.deepEqual(await tasks(), before);
  },
);

test.serial(
  'a deleted branch, a revoked key and a changed host key each raise a problem',
  async (t) => {
    const before = await tasks();
    await repository.git('-C', repository.bare, 'update-ref', '-d', 'refs/heads/main');
    t.regex(await expect(1, 'sync'), /has no branch main/);
    await site.problem('git-unreachable', /has no branch main/);
    await repository.push('Restore the branch', {});
    await site.authorize();
    t.regex(await expect(1, 'sync'), /has denied the access \(.*Permission denied/);
    await site.authorize(publicKey);
    await site.onServer("rm host_key; ssh-keygen -q -t ed25519 -N '' -f host_key");
    t.regex(await expect(1, 'sync'), /the host key of \S+ has changed/);
    await expect(0, 'follow', '--host-key', await site.fingerprint());
    t.deepEqual(await tasks(), before);
  },
);

test.serial('HTTPS needs a valid token, and a rollback needs no Git server', async (t) => {
  const file = join(site.directory, 'token.txt');
  const url = `https://${site.server.address}/shop.git`;
  await site.serveHttps('first-token');
  t.regex(await expect(1, 'follow', url), /pass a token with read access/);
  writeFileSync(file, 'first-token\n');
  await repository.push('Version 4', { 'web/version': '4\n' });
  await expect(0, 'follow', '--token-file', file);
  t.is(await rows('version'), '4');
  t.false(JSON.stringify(await site.source('shop')).includes('first-token'));

  await site.stopHttps();
  t.regex(await expect(1, 'sync'), /cannot read the branch: .*Failed to connect/);
  const rollback = await shoal('rollback', 'shop');
  t.is(rollback.code, 0, rollback.text);
  t.is(await rows('version'), '3');
  t.regex(await expect(0, 'status'), /paused, because root has rolled back the stack/);
  t.regex(await expect(1, 'sync'), /shoal git resume/);
  await site.serveHttps('first-token');
  await repository.push('Version 5', { 'web/version': '5\n' });
  await expect(0, 'resume');
  t.is(await rows('version'), '5');
});

test.serial('an unrelated commit restarts nothing, even on another manager', async (t) => {
  const [before, migrations] = [await webTask(), await rows('orders/migrations')];
  const jobs = async () =>
    (await cluster.tasks(site.manager, 'shop_report', [])).map(({ ID }) => ID).sort();
  const ran = await jobs();
  const builder = await cluster.leader(site.manager);
  site.manager = cluster.hosts.find((host) => host !== builder) ?? builder;
  await cluster.giveRole(site.manager, 'demote', builder.name);
  await cluster.worker(builder);
  const hash = await repository.push('Change the notes', { NOTES: 'b' });
  await expect(0, 'sync');
  t.regex(await expect(0, 'logs'), /The inputs of \S+ have not changed/);
  t.deepEqual(await site.releasesOf('shop', hash), []);
  t.deepEqual([(await webTask())?.ID, await jobs()], [before?.ID, ran]);
  t.is(await rows('orders/migrations'), migrations);
});

test.serial('a clone of the commit changes nothing, and its branch becomes staging', async (t) => {
  const blog = await site.repository('blog');
  await blog.push('Open the blog', {
    'compose.yaml': `services:
  web:
    build: {context: web, args: [SHOAL_COMMIT]}
    user: "1000"
    command: [sh, -c, "date >>/data/log && touch /data/new /missing/new && exec sleep 1d"]
    environment: [SHOAL_COMMIT]
    env_file: .env
    volumes: [./data:/data, ./missing:/missing]
    stop_grace_period: 0s
    deploy: {update_config: {monitor: 1s}}
`,
    'web/Dockerfile': `FROM ${IMAGE}\nARG SHOAL_COMMIT\nRUN echo $SHOAL_COMMIT >/commit\n`,
    'data/log': 'opened\n',
    '.env': 'SITE=example.com\nLINK=https://$SITE/\n',
  });
  const hash = await blog.git('rev-parse', 'HEAD');
  const inClone = async (...args: string[]) => {
    const { code, text } = await site.shoalIn(blog.clone, ...args);
    t.is(code, 0, text);
    return text;
  };
  const url = `https://${site.server.address}/blog.git`;
  const file = join(site.directory, 'token.txt');
  writeFileSync(file, 'first-token\n');
  await site.serveHttps('first-token');
  await inClone('git', 'follow', url, '--token-file', file);
  await blog.push('Add notes', { NOTES: 'a' });
  await inClone('git', 'sync');
  await inClone('deploy');
  t.is((await site.get<unknown[]>('/stacks/blog/releases')).length, 1);
  const script = 'cat /commit; echo $SHOAL_COMMIT; ls /missing';
  t.is(await inClone('exec', 'web', 'sh', '-c', script), `${hash}\n${hash}\nnew\n`);

  await blog.git('push', blog.bare, 'HEAD:refs/heads/staging');
  await inClone('env', 'set', '--stack', 'blog-staging', 'SITE=staging.example.com');
  const args = ['git', 'follow', url, '--branch', 'staging'];
  const { code, text } = await site.shoalAgreeing(blog.clone, args, async () => undefined);
  t.is(code, 0, text);
  t.regex(text, /as the environment staging.*lacks LINK.*Stack blog-staging runs commit/s);
  const inStaging = ['exec', '--environment', 'staging', 'web', 'sh', '-c', 'echo $LINK'];
  t.is(await inClone(...inStaging), 'https://staging.example.com/\n');
  t.is((await site.source('blog')).Settings.Branch, 'main');
  await inClone('stack', 'rm', 'blog', 'blog-staging');
});

test.serial('stack rm ends following, and the data keeps its generated password', async (t) => {
  const [before, orders] = [await password(), await rows('orders/rows')];
  t.is((await shoal('stack', 'rm', 'shop')).code, 0);
  t.regex(await expect(1, 'status'), /follows no Git branch/);
  await until('the removal', async () => (await tasks()).length === 0);
  const url = `https://${site.server.address}/shop.git`;
  await expect(0, 'follow', url, '--token-file', join(site.directory, 'token.txt'));
  t.deepEqual([await password(), await rows('orders/rows')], [before, `${orders} 5`]);
});
