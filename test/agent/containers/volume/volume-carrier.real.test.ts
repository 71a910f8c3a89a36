import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { dirname, join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { VolumeCarrier } from '../../../../agent/containers/volume/io/volume-carrier.ts';
import { TASK_ID_LABEL } from '../../../../shared/labels/names.ts';
import type { NodeCarry } from '../../../../shared/volumes/copy-protocol.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { fileEditor, treeOf, volumeNode, volumeUser } from '../../../support/volume-nodes.ts';
import { TreeMutator } from '../../api/volumes/tree-mutator.ts';

const never = new AbortController().signal;

/** Returns a node with the volume `data`, and a function that runs one pass of a carry from it. */
async function setUp(t: ExecutionContext) {
  const node = await volumeNode(t);
  const deps = { ...node, containers: async () => node.containers, space: () => node.space };
  const carrier = new VolumeCarrier(deps);
  const { mountpoint: data } = await node.volumes.ensure('data');
  const carryOf = (fields: Partial<NodeCarry>): NodeCarry => ({
    ...{ id: 'c1', from: 'data', fromSubpath: '', fromTaskId: '', to: 'new', toSubpath: '' },
    ...{ labels: { stack: 'shop' }, setsAside: false, ...fields },
  });
  const pass = (isFinal: boolean, fields: Partial<NodeCarry> = {}) =>
    carrier.copy(carryOf(fields), { isFinal }, never);
  const discard = (fields: Partial<NodeCarry>) => carrier.discard(carryOf(fields), never);
  const host = join(node.directory, '.host/a dir');
  return { node, data, host, pass, discard, target: join(node.directory, 'new/_data') };
}

test('the data passes through volumes, subpaths and host paths with all its metadata', async (t) => {
  const { node, data, host, pass, discard } = await setUp(t);
  const tree = new TreeMutator(data, new SeededRandom(1), await fileEditor(node.directory));
  tree.mutate(60);
  await pass(false, { to: 'bind', toSubpath: 'content/sub' });
  t.is(await node.volumes.recorded('bind'), undefined);
  tree.mutate(30);
  fs.chownSync(data, 70, 71);
  const steps: [Partial<NodeCarry>, string][] = [
    [{ to: 'bind', toSubpath: 'content/sub' }, join(node.directory, 'bind/_data/content/sub')],
    [{ id: 'c2', from: 'bind', fromSubpath: 'content/sub', to: host }, host],
    [{ id: 'c3', from: host }, join(node.directory, 'new/_data')],
  ];
  const expected = await treeOf(data);
  for (const [fields, path] of steps) {
    await pass(true, fields);
    // A leader repeats the call if it has not received the response.
    await pass(true, fields);
    await discard(fields);
    t.is(await treeOf(path), expected);
  }
  t.is(await treeOf(data), expected);
  t.deepEqual(fs.readdirSync(dirname(host)), ['a dir']);
  t.like(await node.volumes.get('new'), { copyId: 'c3', labels: { stack: 'shop' } });
});

for (const kind of ['volume', 'host path']) {
  test(`a ${kind} with other data is renamed only on request`, async (t) => {
    const { node, data, host, pass, target } = await setUp(t);
    const [to, path] = kind === 'volume' ? ['new', target] : [host, host];
    await node.volumes.ensure('new');
    fs.mkdirSync(host, { recursive: true });
    fs.writeFileSync(join(data, 'current'), '');
    await pass(false, { to });
    fs.writeFileSync(join(path, 'other'), '');
    await t.throwsAsync(pass(true, { to }), { message: /already has other data/ });
    await pass(true, { to, setsAside: true });
    t.deepEqual(fs.readdirSync(path), ['current']);
    const found = execFileSync('find', [node.directory, '-name', 'other']).toString();
    t.regex(found, /^.*-outdated-\d{8}-\d{4}\/(_data\/)?other\n$/);
  });

  test(`a full disk leaves no ${kind}, and the copy can be repeated`, async (t) => {
    const { node, data, host, pass, target } = await setUp(t);
    const [to, path] = kind === 'volume' ? ['new', target] : [host, host];
    fs.writeFileSync(join(data, 'file'), 'content');
    node.space.keptBytes = Number.MAX_SAFE_INTEGER;
    await t.throwsAsync(pass(true, { to }), { message: /not enough free disk space/ });
    t.false(fs.existsSync(path));
    node.space.keptBytes = 0;
    await pass(true, { to });
    t.is(await treeOf(path), await treeOf(data));
  });
}

test('the final pass fails while a container writes, and finds the anonymous volume of a task', async (t) => {
  const { node, data, pass, target } = await setUp(t);
  const taskWith = (status: 'running' | 'exited') => {
    const { config, state } = volumeUser(status);
    return { config: { ...config, labels: { [TASK_ID_LABEL]: 't1' } }, state };
  };
  const anonymous = { from: '/data', fromTaskId: 't1' };
  node.containers.push(taskWith('running'));
  await pass(false, anonymous);
  await t.throwsAsync(pass(true, anonymous), { message: /in use by user/ });
  fs.writeFileSync(join(data, 'last'), '');
  node.containers[0] = taskWith('exited');
  await pass(true, anonymous);
  t.deepEqual(fs.readdirSync(target), ['last']);
});

test('a subpath that is a link stays inside its volume, and a missing one has nothing to copy', async (t) => {
  const { node, data, host, pass } = await setUp(t);
  fs.mkdirSync(host, { recursive: true });
  fs.writeFileSync(join(host, 'outside'), '');
  fs.symlinkSync(host, join(data, 'link'));
  for (const fromSubpath of ['link', 'missing']) await pass(true, { fromSubpath });
  t.is(await node.volumes.recorded('new'), undefined);
  await t.throwsAsync(pass(true, { from: `${host}/unmounted`, fromSubpath: 'missing' }), {
    message: /unmounted: No such file/,
  });
  await t.throwsAsync(pass(false, { from: 'gone' }), { message: 'volume gone does not exist' });
});
