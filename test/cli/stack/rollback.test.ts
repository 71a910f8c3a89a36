// Runs `rollback` and `scale` against the real control plane, and checks the plans that they print.
import { execFile } from 'node:child_process';
import test from 'ava';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { sourceWith } from '../../../shared/project/edit/source.ts';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { editStack } from '../../support/stack-edit.ts';

let host: EngineHost;
let engine: Engine;
test.before(async () => {
  host = await EngineHost.start();
  engine = new Engine(`unix://${host.socketPath}`);
});
test.after.always(() => host?.close());

function shoal(line: string): Promise<Readonly<{ code: number; stdout: string; stderr: string }>> {
  const env = {
    ...process.env,
    DOCKER_HOST: `unix://${host.socketPath}`,
    DOCKER_CONFIG: host.folder,
  };
  return new Promise((resolve) => {
    execFile(
      process.execPath,
      [CLI, ...line.split(' ')],
      { cwd: host.folder, env },
      (error, stdout, stderr) => resolve({ code: Number(error?.code ?? 0), stdout, stderr }),
    );
  });
}

function deploy(stack: string, volume: string, password = 'first-secret', replicas = 1) {
  const file = `services:
  db:
    image: db:1
    environment: {PASSWORD: ${password}}
    volumes: ["data:/data"]
    deploy: {replicas: ${replicas}, update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}
volumes: {data: {name: "${volume}"}}`;
  return editStack(engine, stack, () => sourceWith(file), true);
}

test.serial('a rollback names its variables, and replaces a volume only with a flag', async (t) => {
  await deploy('shop', 'old');
  await deploy('shop', 'new', 'second-secret');
  const diff = await shoal('stack diff --release 1 shop');
  const refused = await shoal('rollback shop');
  for (const text of [diff.stdout, refused.stderr]) {
    t.regex(text, /^Plan for stack shop on .*\nDestructive: shop_db loses its data at \/data/);
    t.regex(text, /\nUpdate shop_db: .*variable PASSWORD/);
  }
  t.regex(refused.stderr, /--allow-destructive/);
  t.notRegex(refused.stderr, /first-secret|second-secret/);
  t.deepEqual([refused.code, refused.stdout, host.store.count('release')], [1, '', 2]);
  t.like(await shoal('stack rollback --allow-destructive shop'), { code: 0 });
  t.like(await shoal('stack rollback --allow-empty-volumes --to 2 shop'), { code: 0 });
});

test.serial(
  'scale names the one node of the replicas, and the volumes that are no longer mounted',
  async (t) => {
    await deploy('one', 'single');
    const up = await shoal('scale --detach --stack one db=3');
    t.like(up, { code: 0, stdout: 'one_db scaled to 3\n' });
    t.regex(
      up.stderr,
      /^Plan for stack one .*\nUpdate .*\nAll replicas of one_db run on the node that has volume single/,
    );

    await deploy('many', 'part-{{.Task.Slot}}', 'x', 3);
    const down = await shoal('service scale --detach --yes many_db=1');
    t.like(down, { code: 0, stdout: 'many_db scaled to 1\n' });
    t.regex(down.stderr, /\nWarning: many_db goes from 3 to 1 replica.*part-2, .*part-3 is kept/);
  },
);
