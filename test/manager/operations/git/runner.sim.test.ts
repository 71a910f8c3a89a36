// Runs the leader's real loops against a model of Git. Each commit must get one release and one migration, whenever the leader
// fails, and although the attempts of former leaders keep running.
import test, { type ExecutionContext } from 'ava';
import { callerOf } from '../../../../manager/api/access/callers.ts';
import { drillSpec } from '../../../../manager/model/volumes/drill.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { ClusterSpec, type GitSource } from '../../../../shared/gen/shoal/v1/objects.ts';
import { UpdateStackValuesRequest } from '../../../../shared/gen/shoal/v1/releases.ts';
import { gitCaller } from '../../../../shared/git/caller.ts';
import { BINDS_LABEL, STACK_LABEL } from '../../../../shared/labels/names.ts';
import { STACK } from '../../../sim/operations/client.ts';
import { GitFixture, SETTINGS } from '../../../sim/operations/scripts/git.ts';
import { spec } from '../../../sim/operations/scripts/stack.ts';
import { seeds } from '../../../support/sample.ts';

const OPERATOR: Caller = {
  ...SOCKET_CALLER,
  name: 'ana',
  way: 'token',
  role: 'operator',
  mayUseHosts: false,
};

function deployedOnce(t: ExecutionContext, git: GitFixture, hash: string, message?: string): void {
  const migrations = [...git.migrations.values()].filter((image) =>
    image.endsWith(hash.slice(0, 7)),
  );
  t.deepEqual([git.releasesOf(hash).length, migrations.length], [1, 1], message);
}

const setValue = (git: GitFixture, KEY: string) =>
  git.stack.client.callReleases((api) =>
    api.updateValues(
      UpdateStackValuesRequest.fromPartial({ stack: STACK, set: { variables: { KEY } } }),
    ),
  );

for (const [image, state] of [
  ['web', 'deployed'],
  ['bad', 'failed'],
] as const) {
  test(`a commit is ${state} with one release if the leader fails after any write`, async (t) => {
    const git = await GitFixture.start();
    let writesLeft = 0;
    git.world.store.onCommit(({ changes }) => {
      if (
        changes.some(({ table }) => table === 'gitSource' || table === 'release') &&
        --writesLeft === 0
      )
        git.world.clock.after(0, () => git.world.changeLeader());
    });
    let step = 0;
    while (writesLeft <= 0) {
      writesLeft = ++step;
      const hash = git.push({ image: `${image}:${step}` });
      await git.until(state);
      await git.world.run(2_000);
      deployedOnce(t, git, hash, `after write ${step}`);
      t.is(git.stack.images().web, state === 'deployed' ? `web:${step}` : 'web:0');
    }
    t.true(step > 5);
  });
}

for (const seed of seeds(12)) {
  test(`each commit gets at most one release while leaders and writes fail, seed ${seed}`, async (t) => {
    const git = await GitFixture.start(seed);
    const { world } = git;
    world.hasFaults = true;
    for (let round = 1; round <= 6; round++) {
      git.buildMs = world.random.between(10, 4_000);
      git.push({ image: `${world.random.chance(0.3) ? 'bad' : 'web'}:${round}` });
      for (let failures = 0; failures < 3; failures++) {
        world.changeLeader();
        await world.run(world.random.between(800, 3_000));
      }
    }
    const hash = git.push({ image: 'web:last' });
    world.hasFaults = false;
    await git.until('deployed');
    deployedOnce(t, git, hash);
    for (const each of git.commits.keys()) t.true(git.releasesOf(each).length <= 1);
    t.is(new Set(git.migrations.values()).size, git.migrations.size);
    t.deepEqual([git.stack.images().web, git.source?.deployedCommit], ['web:last', hash]);
  });
}

test('a push is deployed without a request, and an unchanged branch writes nothing', async (t) => {
  const git = await GitFixture.start();
  const [version, polls] = [git.source?.meta?.version, git.polls];
  await git.world.run(31_000);
  t.deepEqual([git.source?.meta?.version, git.polls - polls >= 10], [version, true]);
  const hash = git.push({ image: 'web:1' });
  await git.world.run(3_100);
  t.is(git.source?.commit?.hash, hash);
  await git.until('deployed');
  await git.world.run(3_600_000);
  const idlePolls = git.polls;
  await git.world.run(90_000);
  t.is(git.polls - idlePolls, 3);
});

test('the last ten commits keep their logs, for operators, until the stack stops following', async (t) => {
  const git = await GitFixture.start();
  const earlier = async (commit: string, caller = OPERATOR) =>
    (await git.call((api) => api.list({ stack: STACK, commit }), caller)).earlier;
  // Each push arrives during the previous attempt, so one step ends that attempt and replaces its commit.
  git.buildMs = 35_000;
  const hashes: string[] = [];
  for (let count = 1; count <= 11; count++) {
    hashes.unshift(git.push({ image: '', outcome: { kind: 'failed', message: `error ${count}` } }));
    await git.world.run(5_000);
    await git.until('deploying');
  }
  await git.until('failed');
  git.world.changeLeader();
  const [, previous = ''] = hashes;
  const kept = await earlier(previous.slice(0, 7));
  t.deepEqual(
    kept.map(({ hash }) => hash),
    hashes.slice(1, 10),
  );
  t.like(kept, [{ state: 'failed', message: 'error 10', log: ['Building'] }, { log: [] }]);
  t.deepEqual((await earlier(previous, { ...OPERATOR, role: 'viewer' }))[0]?.log, []);
  await git.change('unfollow');
  t.is(git.world.store.count('gitLog'), 0);
});

test('a failed commit keeps its result if its next attempt finds a newer commit', async (t) => {
  const git = await GitFixture.start();
  const broken = git.push({ image: '', outcome: { kind: 'failed', message: 'no such package' } });
  await git.world.run(5_000);
  await git.until('failed');
  const fixed = git.push({ image: 'web:1' });
  // The new settings repeat the failed commit, and no poll has found the newer one yet.
  git.head = broken;
  git.commits.set(broken, { image: '', outcome: { kind: 'moved', hash: fixed } });
  await git.change({ $case: 'follow', value: { settings: { ...SETTINGS, timeoutMs: 60_000 } } });
  await git.until('deploying');
  git.head = fixed;
  await git.until('deployed');
  const { earlier } = await git.call((api) => api.list({ stack: STACK, commit: broken }));
  t.like(earlier[0], { hash: broken, state: 'failed', message: 'no such package' });
});

test('an outage raises a problem after five minutes, and polling resumes', async (t) => {
  const git = await GitFixture.start();
  git.failure = { kind: 'unreachable', message: 'connection refused' };
  await git.world.run(280_000);
  t.deepEqual(git.problems, []);
  await git.world.run(60_000);
  t.deepEqual(git.problems, ['git-unreachable: cannot read the branch: connection refused']);
  git.failure = undefined;
  git.push({ image: 'web:1' });
  await git.until('deployed');
  await git.world.run(2_000);
  t.deepEqual(git.problems, []);
});

test('a temporary failure is retried with backoff, and raises a problem after five minutes', async (t) => {
  const git = await GitFixture.start();
  const hash = git.push({ image: 'web:1', outcome: { kind: 'retry', message: 'no image' } });
  await git.until('retrying');
  await git.world.run(280_000);
  t.deepEqual([git.problems, git.attempts.filter((one) => one === hash).length], [[], 5]);
  await git.world.run(30_000);
  t.regex(git.problems.join(), /^git-failed: commit \w+ cannot be deployed yet: no image$/);
  git.commits.set(hash, { image: 'web:1' });
  await git.until('deployed');
  deployedOnce(t, git, hash);
});

test('a failed commit waits for a value that it lacks or a request, and its messages have no value', async (t) => {
  const git = await GitFixture.start();
  const hash = git.push({
    image: 'web:1',
    outcome: { kind: 'failed', message: 'invalid port hunter22', missingValues: ['KEY'] },
  });
  const attempts = async () => {
    await git.world.run(100_000);
    return git.attempts.filter((one) => one === hash).length;
  };
  t.is(await attempts(), 1);
  await setValue(git, 'hunter22');
  t.is(await attempts(), 2);
  await git.change('sync');
  t.is(await attempts(), 3);
  t.regex(git.problems.join(), /^git-failed: commit \w+ has failed: invalid port \*\*\*$/);
});

test('an approval covers only its commit and the questions that were shown', async (t) => {
  const git = await GitFixture.start();
  const approve = (commit: string, approval: object) =>
    git.change({ $case: 'approve', value: { commit, approval } }, OPERATOR);
  const first = git.push({ image: 'web:1', question: 'a', isDestructive: true });
  await git.until('waiting');
  await t.throwsAsync(approve(first, { allowDestructive: true }), { message: /has changed/ });
  await t.throwsAsync(approve(first, { questions: ['a'] }), { message: /--keep-data/ });
  const second = git.push({ image: 'web:2', question: 'a' });
  await approve(first, { questions: ['a'], allowDestructive: true });
  await git.until('waiting');
  await t.throwsAsync(approve(first, { questions: ['a'] }), { message: /not the newest/ });
  await approve(second, { questions: ['a', 'b'] });
  git.commits.set(second, { image: 'web:2', question: 'b' });
  await git.world.run(5_000);
  t.like(git.source?.commit, { state: 'waiting', questions: [{ key: 'b' }] });
  t.is(git.stack.images().web, 'web:0');
  await approve(second, { questions: ['b'] });
  t.is((await git.until('deployed')).approval, undefined);
});

test('a pause revokes the attempt, and resume deploys only the newest commit', async (t) => {
  const git = await GitFixture.start();
  git.buildMs = 5_000;
  const first = git.push({ image: 'web:1' });
  await git.until('deploying');
  const claim = { ...gitCaller(git.source as GitSource), way: 'token' } as const;
  t.like(callerOf(git.world.store, claim, 0), { role: 'operator', mayUseHosts: false });
  await t.throwsAsync(git.change('resume', claim), { code: 'permission-denied' });
  await git.change('pause', OPERATOR);
  t.throws(() => callerOf(git.world.store, claim, 0), { code: 'unauthenticated' });
  const [second, polls] = [git.push({ image: 'web:2' }), git.polls];
  await git.world.run(100_000);
  t.deepEqual([git.stack.images().web, git.polls], ['web:0', polls]);
  await git.change('resume', OPERATOR);
  await git.until('deployed');
  t.deepEqual(git.attempts.slice(1), [first, second]);
});

test('a manual release pauses the branch, and resume deploys the commit again', async (t) => {
  const git = await GitFixture.start();
  await git.stack.deploy([spec('web', 'web:manual')], { caller: OPERATOR });
  t.like(git.source, {
    paused: 'ana has deployed the stack manually (release 2)',
    deployedCommit: '',
  });
  await git.world.run(2_000);
  t.regex(git.problems.join(), /^git-paused: /);
  await git.change('resume');
  await git.until('deployed');
  t.is(git.stack.images().web, 'web:0');
});

test('a stack that was removed object by object no longer follows its branch', async (t) => {
  const git = await GitFixture.start();
  await git.stack.client.remove('service', `${STACK}_web`);
  git.push({ image: 'web:1' });
  await git.world.run(60_000);
  t.deepEqual([git.source, git.stack.images()], [undefined, {}]);
});

test('a recovered cluster has the values, and is paused', async (t) => {
  const git = await GitFixture.start();
  const { world, stack } = git;
  await setValue(git, 'kept');
  await stack.client.backUp();
  await world.until('a backup', () => world.backups.newestState() !== undefined);
  const backup = world.backups.newestState();
  if (backup === undefined) return t.fail();
  for (const host of world.hosts) host.destroy();
  await world.run(5_000);
  const polls = git.polls;
  git.push({ image: 'web:1' });
  world.restore(backup, 1);
  await world.run(60_000);
  t.deepEqual([git.source?.paused, git.polls], ['the cluster was restored from a backup', polls]);
  const { values } = await stack.client.callReleases((api) => api.getValues({ stack: STACK }));
  t.is(values?.variables.KEY, 'kept');
});

test('a drill neither polls nor resumes', async (t) => {
  const git = await GitFixture.start();
  const cluster = git.world.store.cluster();
  if (cluster === undefined) return t.fail();
  const drill = { ...cluster, spec: drillSpec(cluster.spec ?? ClusterSpec.create()) };
  git.world.commit('test', [updateAction('cluster', drill)]);
  const polls = git.polls;
  await git.world.run(60_000);
  t.is(git.polls, polls);
  await t.throwsAsync(git.change('resume'), { message: /is a drill/ });
});

test('only an administrator sets the URL, and nobody reads the token', async (t) => {
  const git = await GitFixture.start();
  const follow = {
    $case: 'follow',
    value: { settings: SETTINGS, credential: { token: 'hidden' } },
  } as const;
  const viewer = { ...OPERATOR, role: 'viewer' } as const;
  const outsider = { ...OPERATOR, scope: [{ prefixes: ['blog_'], labels: [] }] };
  const list = async (caller: Caller) =>
    (await git.call((api) => api.list({ stack: STACK, commit: '' }), caller)).sources;
  await t.throwsAsync(git.change(follow, OPERATOR), { code: 'permission-denied' });
  for (const caller of [viewer, outsider])
    await t.throwsAsync(git.change('sync', caller), { code: 'permission-denied' });
  t.false(JSON.stringify([await git.change(follow), await list(SOCKET_CALLER)]).includes('hidden'));
  const logs = async (caller: Caller) => (await list(caller)).map(({ commit }) => commit?.log);
  t.deepEqual(
    [await logs(OPERATOR), await logs(viewer), await logs(outsider)],
    [[['Building']], [[]], []],
  );
  // The token must not reach another server.
  await git.change({
    $case: 'follow',
    value: { settings: { ...SETTINGS, url: 'https://example.org/a' } },
  });
  t.is(git.source?.credential?.token, '');
});

test('follow refuses relative binds on a host, and a stack whose name covers another one', async (t) => {
  const git = await GitFixture.start();
  const follow = () => git.change({ $case: 'follow', value: { settings: SETTINGS } });
  const binds = JSON.stringify([{ source: './data', kind: 'host', path: '/srv/shop/data' }]);
  await git.stack.edit('web', (live) => ({
    ...live,
    labels: { ...live.labels, [BINDS_LABEL]: binds },
  }));
  await t.throwsAsync(follow(), {
    message: /shop_web mounts \.\/data from the directory \/srv\/shop\/data/,
  });
  await git.stack.client.create('service', {
    ...spec('eu_web', 'web:1'),
    labels: { [STACK_LABEL]: 'shop_eu' },
  });
  await t.throwsAsync(follow(), { message: /service shop_eu_web of stack shop_eu/ });
  git.push({ image: 'web:1' });
  t.regex((await git.until('failed')).message, /shop_eu/);
});
