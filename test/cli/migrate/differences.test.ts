import test from 'ava';
import { type Header, pack } from 'tar-stream';
import { convertContainer } from '../../../cli/migrate/convert-container.ts';
import {
  type ContainerBody,
  containerDifferences,
  missingSettings,
  serviceDifferences,
} from '../../../cli/migrate/differences.ts';
import { changedPaths, indexArchive } from '../../../cli/migrate/io/archive-index.ts';
import { container, mounted, service } from './snapshots.ts';

test('missingSettings() accepts added defaults, and reports lost or changed settings', (t) => {
  const expected = {
    Env: ['A=1', 'B=2'],
    Cmd: ['a', 'b'],
    ShmSize: 0,
    StopTimeout: 0,
    Mode: { Global: {} },
  };
  t.deepEqual(
    missingSettings(expected, { ...expected, Env: ['C=3', 'B=2', 'A=1'], ShmSize: 64 }),
    [],
  );
  t.deepEqual(
    missingSettings(expected, {
      Env: ['A=1'],
      Cmd: ['b', 'a'],
      StopTimeout: 10,
      Mode: { Replicated: {} },
    }),
    ['Env[1]', 'Cmd', 'StopTimeout', 'Mode.Global'],
  );
});

test('containerDifferences() reports another volume, command or limit', (t) => {
  const original = container('db', { ...mounted('f00'), Path: 'serve' }, { PidsLimit: 9 });
  const host = { hostname: 'h1', containers: [], networks: [], securityOptions: [] };
  const body = convertContainer(original, 'web:1', host).body as ContainerBody;
  const same = { ...original, Config: body, HostConfig: body.HostConfig };
  t.deepEqual(containerDifferences(original, body, same), []);
  const HostConfig = { ...body.HostConfig, PidsLimit: null };
  t.deepEqual(
    containerDifferences(original, body, { ...same, ...mounted('new'), Path: 'init', HostConfig }),
    ['HostConfig.PidsLimit', 'the command', 'the mount at /data'],
  );
});

test('serviceDifferences() accepts a pinned image and network IDs, but no other image', (t) => {
  const specOf = (Image: string, Target: string) =>
    service('web', { Image }, { TaskTemplate: { Networks: [{ Target }] } }).Spec;
  const against = (image: string, target: string) =>
    serviceDifferences(specOf('web:1', 'front'), specOf(image, target), new Map([['n1', 'front']]));
  t.deepEqual(against('web:1@sha256:00', 'n1'), []);
  t.deepEqual(against('web:12', 'n2'), [
    'TaskTemplate.ContainerSpec.Image',
    'TaskTemplate.Networks[0]',
  ]);
});

test('changedPaths() reports other content, owners and files, but not the order of hard links', async (t) => {
  type Entry = readonly [Partial<Header> & { name: string }, string?];
  const indexOf = (...entries: readonly Entry[]) => {
    const tar = pack();
    for (const [header, content = ''] of entries) tar.entry(header, content);
    tar.finalize();
    return indexArchive(tar as AsyncIterable<Uint8Array>);
  };
  const original = await indexOf(
    [{ name: 'data/a' }, 'x'],
    [{ name: 'data/b', type: 'link', linkname: 'data/a' }],
  );
  const same = await indexOf(
    [{ name: 'v/b' }, 'x'],
    [{ name: 'v/a', type: 'link', linkname: 'v/b' }],
  );
  t.deepEqual(changedPaths(original, same), []);
  const other = await indexOf(
    [{ name: 'v/a' }, 'y'],
    [{ name: 'v/b', uid: 7 }, 'x'],
    [{ name: 'v/c' }],
  );
  t.deepEqual(changedPaths(original, other), ['/a', '/b', '/c']);
});
