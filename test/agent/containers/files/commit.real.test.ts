// `docker commit` with the real CLI.
import anyTest, { type TestFn } from 'ava';
import { FilesApi } from '../../../support/files-api.ts';

const test = anyTest as TestFn;
let api: FilesApi;
test.before(async () => {
  api = await FilesApi.start();
});
test.after.always('nothing is left', async (t) => {
  if (api !== undefined) t.deepEqual(await api.close(), []);
});

test.serial('a committed image runs immediately and persists', async (t) => {
  const { host } = api;
  const { id: imageId, chainId } = host.image;
  let from = { imageId, chainId };
  let id = await host.run('echo 1 > /one; mkdir -p /etc/gone; touch /done; exec sleep 600', from);
  while ((await host.exec(id, 'ls /done')).code !== 0) await new Promise(setImmediate);
  const commit = async (...args: string[]) => {
    const { code, stdout, stderr } = await api.docker(['commit', ...args]);
    t.is(code, 0, stderr);
    // CLI 29 prints a deprecation notice for --pause before the id.
    return String(stdout).trim().split('\n').at(-1) ?? '';
  };
  const paused: string[] = [];
  const pause = host.runtime.pause.bind(host.runtime);
  host.runtime.pause = async (each) => {
    paused.push(each);
    await pause(each);
  };
  const change = ['--change', 'CMD ["cat", "/one"]', '--change', 'LABEL by=hand'];
  const made = await commit('--author', 'Ann', '--message', 'first', ...change, id, 'kept:1');
  t.deepEqual(paused, [id]);
  t.is((await host.runtime.get(id))?.state.status, 'running');
  const image = await host.images.get('kept:1');
  t.is(image.id, made);
  t.is(image.parent, host.image.id);
  t.deepEqual([image.author, image.history.at(-1)?.comment], ['Ann', 'first']);
  t.deepEqual(image.config.cmd, ['cat', '/one']);
  t.is(image.config.labels.by, 'hand');
  t.is(image.diffIds.length, 2);
  await host.runtime.remove(id, { force: true });

  // Commit a stopped container that was created from the new image, without pausing it.
  from = { imageId: image.id, chainId: image.chainId };
  id = await host.create('rm /one; rmdir /etc/gone; echo 2 > /two', from);
  await host.runtime.start(id, AbortSignal.timeout(100_000));
  await host.runtime.wait(id, AbortSignal.timeout(100_000));
  const second = await host.images.get(await commit('--pause=false', id));
  t.is(paused.length, 1);
  t.deepEqual(second.tags, []);
  await host.runtime.remove(id, { force: true });
  // Removing an image waits for the garbage collector.
  await host.images.remove('kept:1', { force: false, inUse: () => undefined });
  from = { imageId: second.id, chainId: second.chainId };
  t.deepEqual(await host.outputOf('ls -d /one /etc/gone /two 2>/dev/null; cat /two', from), [
    '1/two',
    '12',
  ]);
  const { code, stderr } = await api.docker(['commit', 'nothing']);
  t.is(code, 1);
  t.regex(stderr, /No such container: nothing/);
});

test.serial('a container that exits just before its commit is still committed', async (t) => {
  const { host } = api;
  const { id: imageId, chainId } = host.image;
  const id = await host.run('exec sleep 600', { imageId, chainId });
  const pause = host.runtime.pause.bind(host.runtime);
  host.runtime.pause = async (each) => {
    await host.runtime.kill(each, 9);
    await host.runtime.wait(each, AbortSignal.timeout(100_000));
    await pause(each);
  };
  const { code, stderr } = await api.docker(['commit', id, 'ended:1']);
  host.runtime.pause = pause;
  t.is(code, 0, stderr);
  await host.runtime.remove(id, { force: false });
  await host.images.remove('ended:1', { force: false, inUse: () => undefined });
});
