// Tests the preparation of volumes on hosts whose file systems lack a feature.
import {
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { VolumeContents } from '../../../../../../agent/containers/runtime/mounts/io/volume-contents.ts';
import { Mount } from '../../../../../../shared/gen/containerd/types.ts';
import { IMAGE_VOLUME_LABEL } from '../../../../../../shared/labels/names.ts';
import { volumeNode } from '../../../../../support/volume-nodes.ts';

const never = new AbortController().signal;
const VOLUME = {
  type: 'volume',
  name: 'v',
  target: '/v',
  readOnly: false,
  driver: 'local',
} as const;

function directories(t: ExecutionContext) {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-volumes-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const data = join(directory, 'volume/_data');
  mkdirSync(data, { recursive: true });
  const script = (name: string, text: string) => {
    writeFileSync(join(directory, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
    return join(directory, name);
  };
  return { directory, data, script };
}

test.serial('a volume is populated on a file system that cannot sync a directory', async (t) => {
  const { directory, data, script } = directories(t);
  const layer = join(directory, 'snapshots/1/fs');
  mkdirSync(join(layer, 'v'), { recursive: true });
  writeFileSync(join(layer, 'v/file'), 'content');
  script('sync', 'echo GNU; [ "$1" = -f ]');
  const { PATH } = process.env;
  process.env.PATH = `${directory}:${PATH}`;
  t.teardown(() => {
    process.env.PATH = PATH;
  });
  const root = [Mount.create({ type: 'bind', source: layer })];
  const contents = new VolumeContents(join(directory, 'view'), join(directory, 'missing'));
  await contents.populate(root, [{ ...VOLUME, source: data }], never);
  t.is(readFileSync(join(data, 'file'), 'utf8'), 'content');
});

test.serial("a populated volume is unwritten until one of the image's files changes", async (t) => {
  const node = await volumeNode(t);
  const { directory } = directories(t);
  const layer = join(directory, 'snapshots/1/fs');
  mkdirSync(join(layer, 'v/a b'), { recursive: true });
  writeFileSync(join(layer, 'v/a b/file'), 'content');
  utimesSync(join(layer, 'v/a b/file'), 1_000.5, 1_000.5);
  symlinkSync('a b/file', join(layer, 'v/link'));
  const contents = new VolumeContents(join(directory, 'view'), join(directory, 'missing'));
  const changes: readonly ((data: string) => void)[] = [
    (data) => writeFileSync(join(data, 'a b/file'), 'CONTENT'),
    (data) => rmSync(join(data, 'link')),
    (data) => writeFileSync(join(data, 'new'), ''),
  ];
  for (const [slot, change] of changes.entries()) {
    const volume = await node.volumes.ensure(`app_anon-web-v-0a1b2c3d-${slot}`, {
      labels: { [IMAGE_VOLUME_LABEL]: 'true' },
    });
    const { mountpoint: source } = volume;
    t.true(await node.unwritten.isUnwritten(volume));
    await contents.populate(
      [Mount.create({ type: 'bind', source: layer })],
      [{ ...VOLUME, source }],
      never,
    );
    chownSync(join(source, 'a b/file'), 999, 999);
    t.true(await node.unwritten.isUnwritten(volume));
    change(source);
    t.false(await node.unwritten.isUnwritten(volume));
  }
});

test.serial("a cluster volume with only an empty lost+found gets the image's owner", async (t) => {
  for (const [content, expected] of [
    ['lost+found', [999, []]],
    ['lost+found/#12', [0, ['lost+found']]],
  ] as const) {
    const { directory, data } = directories(t);
    const layer = join(directory, 'snapshots/1/fs');
    for (const path of [join(layer, 'v'), join(data, content)])
      mkdirSync(path, { recursive: true });
    chownSync(join(layer, 'v'), 999, 999);
    const mount = { ...VOLUME, source: data, clusterVolume: { id: 'v', name: 'v', path: data } };
    const contents = new VolumeContents(join(directory, 'view'), join(directory, 'missing'));
    await contents.populate([Mount.create({ type: 'bind', source: layer })], [mount], never);
    t.deepEqual([statSync(data).uid, readdirSync(data)], [expected[0], [...expected[1]]]);
  }
});
