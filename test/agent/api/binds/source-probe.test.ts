import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { SourceProbe } from '../../../../agent/api/binds/io/source-probe.ts';
import { bindSourceRoutes } from '../../../../agent/api/binds/source-routes.ts';
import type { ControlClient } from '../../../../agent/api/engine/types.ts';
import type { Call } from '../../../../agent/api/http/http.ts';
import type { Volume } from '../../../../agent/containers/volume/types.ts';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { Node, NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { IMAGE_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

test('a path is missing only if the lookup says so', async (t) => {
  const probe = new SourceProbe(
    { get: () => Promise.reject(new Error('I/O error')) },
    new ManualClock(),
  );
  const sources = ['/dev/null', '/dev/null/x', '/no such\npath', `/${'x'.repeat(300)}`, 'data'];
  t.deepEqual(Object.values(await probe.states(sources)), [
    'present',
    'missing',
    'missing',
    'unknown',
    'unknown',
  ]);
});

test("an image's volume is written as soon as it has a file", async (t) => {
  const mountpoint = await mkdtemp(join(tmpdir(), 'shoal-probe-'));
  t.teardown(() => rm(mountpoint, { recursive: true }));
  const labels = { [IMAGE_VOLUME_LABEL]: 'true' };
  const volume = { driver: 'local', options: {}, labels, mountpoint } as unknown as Volume;
  const probe = new SourceProbe({ get: async () => volume }, new ManualClock());
  t.deepEqual(await probe.states(['data']), { data: 'present' });
  await writeFile(join(mountpoint, 'rows'), '');
  t.deepEqual(await probe.states(['data']), { data: 'written' });
});

test('a directory is reported as empty only on request', async (t) => {
  const path = await mkdtemp(join(tmpdir(), 'shoal-probe-'));
  t.teardown(() => rm(path, { recursive: true }));
  const probe = new SourceProbe({ get: () => Promise.reject(new Error()) }, new ManualClock());
  t.deepEqual(await probe.states([path]), { [path]: 'present' });
  t.deepEqual(await probe.states([path], true), { [path]: 'empty' });
  await writeFile(join(path, 'rows'), '');
  t.deepEqual(await probe.states([path], true), { [path]: 'present' });
});

test('a hung lookup is reported as unknown, and is not started again', async (t) => {
  const clock = new ManualClock();
  let lookups = 0;
  const probe = new SourceProbe({ get: () => new Promise(() => lookups++) }, clock);
  for (const _ of [1, 2]) {
    const states = probe.states(['data']);
    await clock.advance(5_000);
    t.deepEqual(await states, { data: 'unknown' });
  }
  t.is(lookups, 1);
});

test('only a caller with the hosts permission gets results, and none for a silent node', async (t) => {
  const description = {};
  const objects = [
    Node.fromPartial({ id: 'own', description }),
    Node.fromPartial({ id: 'down', description, status: { state: NodeState.DOWN } }),
    Node.fromPartial({ id: 'cut', description }),
    Node.fromPartial({ id: 'never-connected', status: { state: NodeState.DOWN } }),
  ];
  const [[, handler] = []] = bindSourceRoutes({
    access: { control: () => ({ list: async () => ({ objects }) }) as unknown as ControlClient },
    probe: { states: async () => ({ '/srv': 'present' }) },
    hosts: { send: () => Promise.reject(new Error('no route to host')) },
    nodeId: () => 'own',
    clock: new ManualClock(),
  });
  const ask = async (caller: Call['caller']) => {
    const query = new URLSearchParams({ source: '/srv' });
    const reply = await handler?.({ caller, query, signal: new AbortController().signal } as Call);
    return reply?.kind === 'json' ? (reply.body as { Nodes?: unknown }).Nodes : reply;
  };
  t.is(await ask({ ...SOCKET_CALLER, role: 'operator', mayUseHosts: false }), undefined);
  t.deepEqual(await ask(SOCKET_CALLER), [
    { ID: 'own', Hostname: 'own', Sources: { '/srv': 'present' } },
    { ID: 'down', Hostname: 'down', Sources: {}, Problem: 'it is down', Down: true },
    { ID: 'cut', Hostname: 'cut', Sources: {}, Problem: 'no route to host' },
  ]);
});

test('an operator gets results only for the volumes in its scope', async (t) => {
  const objects = ['own', 'far'].map((id) => Node.fromPartial({ id, description: {} }));
  const asked: string[] = [];
  const control = {
    list: async () => ({ objects }),
    listVolumeLocations: async () => ({ locations: [] }),
  };
  const [[, handler] = []] = bindSourceRoutes({
    access: { control: () => control as unknown as ControlClient },
    probe: { states: async (all) => Object.fromEntries(all.map((one) => [one, 'written'])) },
    hosts: {
      send: async (_node, { target }) => {
        asked.push(target.replace(/.*\?/, ''));
        throw new Error('no route to host');
      },
    },
    nodeId: () => 'own',
    clock: new ManualClock(),
  });
  const scope = [{ prefixes: ['shop_'], labels: [] }];
  const caller: Call['caller'] = { ...SOCKET_CALLER, role: 'operator', mayUseHosts: false, scope };
  const query = new URLSearchParams('source=shop_db&source=blog_db&source=/srv');
  const reply = await handler?.({ caller, query, signal: new AbortController().signal } as Call);
  t.like(reply, { body: { Nodes: undefined, VolumeNodes: [{ ID: 'own' }, { ID: 'far' }] } });
  t.regex(JSON.stringify(reply), /"Sources":\{"shop_db":"written"\}/);
  t.deepEqual(asked, ['source=shop_db&empty=1']);
});

test('an operator learns which of its existing volumes have a recorded node', async (t) => {
  const objects = [Node.fromPartial({ id: 'own', description: {} })];
  const control = {
    list: async () => ({ objects }),
    listVolumeLocations: async ({ volume }: { volume: string }) => ({
      locations: volume.endsWith('_db') ? [{}] : [],
    }),
  };
  const [[, handler] = []] = bindSourceRoutes({
    access: { control: () => control as unknown as ControlClient },
    probe: { states: async (all) => Object.fromEntries(all.map((one) => [one, 'present'])) },
    hosts: { send: () => Promise.reject(new Error('no route to host')) },
    nodeId: () => 'own',
    clock: new ManualClock(),
  });
  const scope = [{ prefixes: ['shop_'], labels: [] }];
  const caller: Call['caller'] = { ...SOCKET_CALLER, role: 'operator', mayUseHosts: false, scope };
  const query = new URLSearchParams('source=shop_db&source=shop_files&source=blog_db');
  const reply = await handler?.({ caller, query, signal: new AbortController().signal } as Call);
  t.like(reply, { body: { RecordedVolumes: ['shop_db'] } });
  t.notRegex(JSON.stringify(reply), /shop_files"\]|blog_db/);
});
