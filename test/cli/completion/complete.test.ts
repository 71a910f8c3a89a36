import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { COMMANDS } from '../../../cli/commands/all.ts';
import { completionText } from '../../../cli/completion/io/complete.ts';
import { type NameQuery, objectNames } from '../../../cli/completion/io/object-names.ts';
import { SCRIPTS } from '../../../cli/completion/scripts.ts';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';

const run = promisify(execFile);
const NAMES = {
  stack: ['shop', 'shop', 'blog'],
  service: ['web', 'worker', 'db'],
  node: ['h2', 'h1', 'h 3', 'h$(reboot)', 'h4\nfiles', '--force'],
  volume: ['data'],
  release: ['1', '2'],
  context: ['prod'],
  environment: ['staging'],
};

async function complete(line: string, queries: NameQuery[] = []): Promise<string> {
  const text = await completionText(line.split(' '), COMMANDS, async (query) => {
    queries.push(query);
    return NAMES[query.kind];
  });
  return text.replace(/\t.*/g, '').trim().replaceAll('\n', ' ');
}

for (const [line, expected] of [
  ['sta', 'words status stack'],
  ['swa', 'words'],
  ['alert ', 'words ls sink'],
  ['alert sink t', 'words test'],
  ['help rollout p', 'words pause promote'],
  ['backup restore ', 'words cluster volume'],
  ['backup restore cluster ', 'files'],
  ['node drain --w', 'words --wait'],
  ['node drain ', 'words h1 h2'],
  ['node drain h1 ', 'words'],
  ['node drain --deadline ', 'words'],
  ['-H ssh://h1 stack rm shop ', 'words blog shop'],
  ['rollout pause w', 'words web worker'],
  ['service scale d', 'words db='],
  ['volume move data --to ', 'words h1 h2'],
  ['volume move data --to=h', 'words --to=h1 --to=h2'],
  ['volume move ', 'words data'],
  ['volume move data --from ', 'words h1 h2'],
  ['rollback --to ', 'words 1 2'],
  ['backup restore --from ', 'files'],
  ['context use ', 'words prod'],
  ['--context ', 'words prod'],
  ['logs --environment ', 'words staging'],
  ['deploy -f ', 'files'],
  ['deploy -p ', 'words blog shop'],
  ['-f a.yaml logs -f d', 'words db'],
  ['stack deploy -c ', 'files'],
  ['cluster join-token ', 'words worker manager'],
  ['exec -it d', 'words db'],
  ['exec db ls -', 'words'],
  ['zebra ', 'words'],
] as const) {
  test(`completes "${line}"`, async (t) => {
    t.is(await complete(line), expected);
  });
}

test('only a name needs the cluster, which the flags on the line select', async (t) => {
  const queries: NameQuery[] = [];
  for (const line of ['', 'node ', 'node drain -', '--context prod node drain h'])
    await complete(line, queries);
  t.like(queries, [{ kind: 'node', prefix: 'h', flags: { context: 'prod' } }]);
});

test("names come from the cluster, and a project's services have their short names", async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const address = `unix://${host.socketPath}`;
  await new Engine(address).post('/services/create', {
    Name: 'shop_web',
    Labels: { 'com.docker.stack.namespace': 'shop' },
    TaskTemplate: { ContainerSpec: { Image: 'web:1' } },
  });
  const flags = { host: address, stack: 'shop' };
  const query = { kind: 'service', prefix: '', flags, usesProject: true } as const;
  t.deepEqual(await objectNames(query), ['web']);
  t.deepEqual(await objectNames({ ...query, prefix: 'sh' }), ['shop_web']);
  t.deepEqual(await objectNames({ ...query, usesProject: false }), ['shop_web']);
  t.deepEqual(await objectNames({ ...query, kind: 'stack' }), ['shop']);
  t.deepEqual(await objectNames({ ...query, kind: 'release' }), []);
  t.true((await objectNames({ ...query, kind: 'node' })).includes('h1'));
});

test('completion over SSH neither prompts nor waits for a silent server', async (t) => {
  const bin = await mkdtemp(join(tmpdir(), 'shoal-complete-'));
  t.teardown(() => rm(bin, { recursive: true }));
  const install = (script: string) =>
    writeFile(join(bin, 'ssh'), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  process.env.PATH = `${bin}:${process.env.PATH}`;
  const host = 'ssh://h1.invalid';

  await install('echo "$SSH_ASKPASS_REQUIRE $*" >"$0.log"; exit 255');
  await t.throwsAsync(
    objectNames({ kind: 'node', prefix: '', flags: { host }, usesProject: false }),
  );
  t.regex(await readFile(join(bin, 'ssh.log'), 'utf8'), /^never -o BatchMode=yes /);

  await install('echo banner >&2; read line');
  const silent = await run(process.execPath, [CLI, '__complete', '-H', host, 'node', 'drain', '']);
  t.deepEqual({ ...silent }, { stdout: '', stderr: '' });
});

test('the bash script passes whole words, and does not evaluate the candidates', async (t) => {
  const script = `${SCRIPTS.bash}
    shoal() { echo words; printf '%s\\n' "--to=$*" '--to=$(echo evaluated)\tdescription'; }
    COMP_LINE='shoal -H ssh://h1 move --to=h later'; COMP_POINT=29; _shoal; printf '%s\\n' "\${COMPREPLY[@]}"`;
  const { stdout } = await run('bash', ['-c', script]);
  t.is(stdout, '__complete -H ssh://h1 move --to=h\n$(echo evaluated)\n');
});
