import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import type {
  ContainerConfig,
  ContainerMount,
} from '../../../../agent/containers/runtime/types.ts';
import { emptyVolumesOf } from '../../../../agent/containers/volume/io/empty-volumes.ts';
import { HostContents } from '../../../../agent/containers/volume/io/host-contents.ts';
import { SERVICE_NAME_LABEL } from '../../../../shared/labels/names.ts';
import { silentLog } from '../../../../shared/log.ts';
import type { ContentsQuery } from '../../../../shared/volumes/contents-request.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { volumeNode } from '../../../support/volume-nodes.ts';

const { signal } = new AbortController();

async function hostOf(t: ExecutionContext) {
  const { directory, volumes, containers, unwritten, clock } = await volumeNode(t);
  const file = join(directory, '.used.json');
  /** Each call is that of a newly started daemon. */
  const read = (query: ContentsQuery = {}) =>
    new HostContents({
      file,
      volumes,
      unwritten,
      runtime: partialFake({ list: async () => containers }),
      writtenFiles: async () => ({
        Directories: [{ Path: '/store', Files: 1, SizeBytes: 1 }],
        Volumes: [],
        Complete: true,
      }),
      clock,
      log: silentLog,
    }).read(query, signal);
  const lines = async (query?: ContentsQuery) =>
    (await read(query)).storage.map(({ kind, name, content, service, container }) =>
      [kind, name, content, service, container].filter(Boolean).join(' '),
    );
  const run = (mounts: ContainerMount[], fields: Partial<ContainerConfig> = {}) => {
    const config = containerConfig('', {
      labels: { [SERVICE_NAME_LABEL]: 'web' },
      mounts,
      ...fields,
    });
    const container = {
      config,
      state: partialFake<(typeof containers)[number]['state']>({
        status: 'running',
        startedAtMs: 1,
      }),
    };
    containers.push(container);
    return container;
  };
  const volume = async (name: string, target: string, isWritten: boolean) => {
    const made = await volumes.ensure(name);
    await mkdir(join(made.mountpoint, 'a/b'), { recursive: true });
    if (isWritten) await writeFile(join(made.mountpoint, 'a/b/row'), '');
    return {
      type: 'volume',
      name: made.name,
      source: made.mountpoint,
      target,
      readOnly: false,
      driver: 'local',
    } as const;
  };
  return { directory, file, containers, read, lines, run, volume };
}

const bind = (source: string) =>
  ({
    type: 'bind',
    source,
    target: '/files',
    readOnly: false,
    propagation: '',
    recursive: true,
  }) as const;

test('a volume holds data if it has a file that is not generated', async (t) => {
  const { containers, lines, run, volume } = await hostOf(t);
  await volume('', '/unused', false);
  const container = run([
    await volume('uploads', '/uploads', true),
    await volume('directories', '/rows', false),
    await volume('modules', '/app/node_modules', true),
  ]);
  const expected = ['volume uploads data', 'volume directories empty', 'volume modules disposable'];
  t.deepEqual(await lines(), expected);
  t.deepEqual(await emptyVolumesOf(container, signal), ['/rows', '/app/node_modules']);
  containers.length = 0;
  t.deepEqual(await lines(), expected);
});

test('the empty volume of a running database is unknown', async (t) => {
  const { lines, run, volume } = await hostOf(t);
  run([await volume('rows', '/data', false)], { image: 'redis:8' });
  t.deepEqual(await lines(), ['volume rows unknown']);
});

test("a task's host path is listed after its container is gone, until its files are deleted", async (t) => {
  const { directory, containers, lines, run } = await hostOf(t);
  const [ofTask = '', ofSolo = ''] = ['.task', '.solo'].map((name) => join(directory, name));
  for (const path of [ofTask, ofSolo]) await writeFile(path, 'row');
  run([bind(ofTask), bind('/var/run/docker.sock')]);
  run([bind(ofSolo)], { name: 'solo', standalone: partialFake({}) });
  const paths = [`path ${ofSolo} data solo`, `path ${ofTask} data web`];
  t.deepEqual(await lines({ withFiles: true }), [
    ...paths,
    'files /store data web',
    'files /store data solo',
  ]);
  containers.length = 0;
  t.deepEqual(await lines(), paths.slice(1));
  await rm(ofTask);
  t.deepEqual(await lines(), []);
});

test('a volume is unchanged only if nothing was written or can be written after the given time', async (t) => {
  const { read, run, volume } = await hostOf(t);
  const mount = await volume('rows', '/rows', true);
  const isUnchanged = async (afterMs: number) =>
    (await read({ sinceMs: new Map([['rows', Date.now() + afterMs]]) })).storage[0]?.isUnchanged;
  t.deepEqual([await isUnchanged(-3_600_000), await isUnchanged(0)], [false, true]);
  run([mount]);
  t.false(await isUnchanged(0));
});

test('a damaged list of host paths makes the report incomplete', async (t) => {
  const { file, read } = await hostOf(t);
  await writeFile(file, '{');
  t.regex((await read()).problem, /is damaged/);
});

test('an urgent request ends the long pause after a slow check', async (t) => {
  const { directory, unwritten } = await volumeNode(t);
  const clock = new ManualClock();
  const stop = new AbortController();
  let [checks, slowMs] = [0, 0];
  const reported = Promise.withResolvers<void>();
  const contents = new HostContents({
    file: join(directory, '.used.json'),
    volumes: { listRecorded: async () => [] },
    unwritten,
    runtime: {
      async list() {
        checks += 1;
        slowMs += 2_000;
        return [];
      },
      events: () => Readable.from([]),
    },
    writtenFiles: () => Promise.reject(new Error('no container runs')),
    clock: {
      now: () => clock.now(),
      monotonicMs: () => clock.monotonicMs() + slowMs,
      after: clock.after.bind(clock),
    },
    log: silentLog,
  });
  const following = contents.follow(() => reported.resolve(), stop.signal);
  await reported.promise;
  contents.wake();
  await clock.advance(10_000);
  t.is(checks, 1);
  contents.wake({ isUrgent: true });
  await clock.advance(1);
  t.is(checks, 2);
  stop.abort();
  await following;
});
