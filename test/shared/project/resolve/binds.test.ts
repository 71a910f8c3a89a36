// Resolves the binds of Compose projects in a temporary directory, against a described cluster of three nodes.

import { execFileSync } from 'node:child_process';
import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { readProject } from '../../../../cli/project/io/read-project.ts';
import { localBindFiles } from '../../../../cli/stack/load/io/bind-files.ts';
import type { BindConflictJson, BindCopyJson } from '../../../../shared/docker/api/bind-files.ts';
import type { SourceState } from '../../../../shared/docker/api/bind-sources.ts';
import type { ServiceSpecJson } from '../../../../shared/docker/api/service-spec.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { derivedVolumeKey } from '../../../../shared/model/volume/derived-volumes.ts';
import type { MeaningOf } from '../../../../shared/project/compose/meaning.ts';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { findingText } from '../../../../shared/project/plan/text.ts';
import {
  type FileChoices,
  NO_CHOICES,
  planBinds,
} from '../../../../shared/project/resolve/bind-conflicts.ts';
import { compareCopies, rollbackUpdates } from '../../../../shared/project/resolve/bind-copies.ts';
import { StackBinds } from '../../../../shared/project/resolve/binds.ts';
import { separateCopyNotes } from '../../../../shared/project/resolve/place-groups.ts';
import { skippedLinksOf } from '../../../../shared/project/resolve/skipped-inputs.ts';
import { socketNotes } from '../../../../shared/project/resolve/socket-notes.ts';
import { unpack } from '../../../../shared/shipped/io/package.ts';

type Cluster = Readonly<{
  /** The states of a source on the nodes n1, n2 and n3. Other sources are missing. `.` is the project's directory. */
  sources?: Readonly<Record<string, readonly SourceState[]>>;
  /** The results of a comparison on those nodes. */
  copies?: readonly BindCopyJson[];
  live?: readonly ServiceSpecJson[];
  down?: string;
  /** The nodes on which the present host paths are empty, on a file server, or recorded by the managers. */
  empty?: readonly string[];
  fileServer?: readonly string[];
  homes?: readonly string[];
  replicated?: readonly string[];
  usesHosts?: boolean;
  /** Whether the caller is an operator whose scope includes the volumes. */
  isScoped?: boolean;
  isRemote?: boolean;
  meaningOf?: MeaningOf;
  singleNode?: true | string;
}>;

const NODES = ['n1', 'n2', 'n3'];
const DATA = 'app_bind-data-d888200a';

function project(t: ExecutionContext, script = '') {
  const parent = realpathSync(mkdtempSync(join(tmpdir(), 'shoal-binds-')));
  t.teardown(() => rmSync(parent, { recursive: true }));
  const directory = join(parent, 'app');
  const shell = (text: string) =>
    execFileSync('sh', ['-c', `mkdir -p app; cd app; ${text}`], { cwd: parent });
  shell(script);
  const resolve = async (services: Readonly<Record<string, object>>, cluster: Cluster = {}) => {
    const { sources = {}, live = [], usesHosts = true, meaningOf = () => 'compose' } = cluster;
    const all = Object.entries(services).map(([name, own]) => [name, { image: 'web', ...own }]);
    const nfs = { driver_opts: { type: 'nfs', device: ':/x', o: 'addr=nas' } };
    const file = {
      'x-single-node': cluster.singleNode,
      services: Object.fromEntries(all),
      volumes: { one: {}, two: {}, nfs, ext: { external: true }, shared: { external: true } },
    };
    writeFileSync(join(directory, 'compose.yaml'), JSON.stringify(file));
    const loaded = (await readProject([join(directory, 'compose.yaml')], [])).load(meaningOf);
    const get = async (path: string) => {
      if (path === '/volumes') return { Volumes: [{ Name: 'shared' }] };
      if (path.startsWith('/cluster/volume-locations?volume=%2F'))
        return (cluster.homes ?? []).map((NodeID) => ({ NodeID }));
      if (path.startsWith('/cluster/volume-locations'))
        return path.endsWith('=app_two') ? [{}] : [];
      if (path === '/nodes')
        return NODES.map((ID) => ({ ID, Spec: {}, Description: { Hostname: ID }, Status: {} }));
      const asked = new URLSearchParams(path.split('?')[1]).getAll('source');
      const Nodes = NODES.map((ID, index) => ({
        ID,
        Hostname: ID,
        Sources: Object.fromEntries(
          asked.map((it) => [it, sources[it.replace(directory, '.')]?.[index] ?? 'missing']),
        ),
        EmptyPaths: cluster.empty?.includes(ID) ? asked : [],
        FileServerPaths: cluster.fileServer?.includes(ID) ? asked : [],
        ...(ID === cluster.down && { Sources: {}, Problem: 'it is down', Down: true }),
      }));
      return {
        ...(cluster.isScoped
          ? { VolumeNodes: Nodes, RecordedVolumes: ['app_two'] }
          : usesHosts && { Nodes }),
      };
    };
    const post = async () => {
      const { copies = [] } = cluster;
      return { Nodes: copies.map((Copy, at) => ({ ID: NODES[at], Hostname: NODES[at], Copy })) };
    };
    const binds = new StackBinds({ get: get as never }, 'app', directory, {
      ...localBindFiles(cluster.isRemote === true),
      compare: (version) => compareCopies({ get, post } as never, 'app', version),
    });
    const stack = await binds.resolve(
      readStack(loaded.tree, 'app', meaningOf),
      loaded,
      meaningOf,
      live,
    );
    const short = (text: string) => text.replaceAll(directory, '.');
    return {
      live: stack.services,
      shipments: stack.storage.shipments,
      adoptions: stack.storage.adoptions,
      unplaced: stack.storage.unplaced.map(({ volume }) => volume),
      summary: stack.storage.summary.map(({ text }) => short(text)),
      notes: [
        ...stack.storage.notes,
        ...separateCopyNotes(stack.storage.separate, new Set(cluster.replicated)),
      ].map(short),
      constraints: stack.services.map(({ TaskTemplate }) => TaskTemplate.Placement?.Constraints),
      groups: stack.services.map(({ Labels }) => Labels?.['shoal.place-group']),
      copyModes: stack.services.map(({ Labels }) => Labels?.['shoal.place-copies']),
      mounts: stack.services.flatMap(({ TaskTemplate }) =>
        (TaskTemplate.ContainerSpec?.Mounts ?? []).map(
          ({ Source, Target, ReadOnly, VolumeOptions }) =>
            short(
              [Source, VolumeOptions?.Subpath, Target, ReadOnly && 'ro'].filter(Boolean).join(' '),
            ),
        ),
      ),
    };
  };
  return { resolve, shell };
}

const SPREAD = { replicas: 2, placement: { max_replicas_per_node: 1 } };
const mounting = (...volumes: unknown[]) => ({ web: { volumes } });

async function pathsIn(shipment: { package?: { value: Uint8Array } } | undefined) {
  const entries = await unpack(
    shipment?.package?.value ?? new Uint8Array(),
    async () => new Uint8Array(),
  );
  return entries.map(({ path, mode }) => `${path} ${mode.toString(8)}`);
}

test('the name of a derived volume never changes', (t) => {
  t.is(`app_${derivedVolumeKey('bind', './data')}`, DATA);
  t.not(derivedVolumeKey('bind', './a/b'), derivedVolumeKey('bind', './a-b'));
});

test('each kind of source gets its decision', async (t) => {
  const { resolve } = project(t, 'touch a.conf ../b.conf; mkdir data');
  const { summary, mounts, constraints } = await resolve(
    mounting(
      './a.conf:/a:ro',
      '../b.conf:/b:ro',
      './data:/data',
      './none:/n:ro',
      '/srv/x:/x',
      '/var/log:/log',
      '/proc:/p',
    ),
    {
      sources: {
        '/srv/x': ['present', 'unknown', 'present'],
        '/var/log': ['present', 'present', 'present'],
      },
    },
  );
  t.deepEqual(summary, [
    'bind ./a.conf: shipped from the project, read-only',
    'bind ../b.conf: shipped from the project, read-only',
    `bind ./data: volume ${DATA}, which starts with the project's files`,
    'bind ./none: an empty read-only directory',
    'bind /srv/x: host path /srv/x on n1, n3',
    'bind /var/log: host path /var/log on any node',
  ]);
  t.deepEqual(mounts, [`${DATA} content /data`, '/srv/x /x', '/var/log /log', '/proc /p']);
  t.deepEqual(constraints, [['node.id==n1|n3']]);
});

test('the summary says that a volume starts empty only if the volume is new', async (t) => {
  const { resolve } = project(t);
  const services = mounting('./data:/data');
  const { live } = await resolve(services);
  const cases: readonly (readonly [Cluster, string])[] = [
    [{}, ', which starts empty'],
    [{ live }, ''],
    [{ live, usesHosts: false }, ''],
    [{ sources: { [DATA]: ['missing', 'written'] } }, ', which has written data'],
    [{ sources: { [DATA]: ['missing', 'unknown'] } }, ', which starts empty if it is new'],
    [{ usesHosts: false }, ', which starts empty if it is new'],
  ];
  for (const [cluster, expected] of cases) {
    const { summary } = await resolve(services, cluster);
    t.deepEqual(summary, [`bind ./data: volume ${DATA}${expected}`]);
  }
});

test("a remote client's path that a node also has is shipped, or reported if it can hold data", async (t) => {
  const { resolve, shell } = project(t, 'mkdir conf data own; touch conf/a');
  const present = ['present', 'missing', 'missing'] as const;
  const sources = { './conf': present, './data': present, './own': present, './far': present };
  const absolute = `${shell('pwd').toString().trim()}/own`;
  const services = mounting('./conf:/c:ro', './data:/d', `${absolute}:/o:ro`, './far:/f:ro');
  const remote = await resolve(services, { sources, isRemote: true });
  t.deepEqual(remote.summary, [
    'bind ./conf: shipped from the project, read-only',
    'bind ./data: host path ./data on n1',
    'bind ./own: host path ./own on n1',
    'bind ./far: host path ./far on n1',
  ]);
  t.is(remote.notes.length, 2);
  t.regex(
    remote.notes.join('\n'),
    /conf is shipped .* also exists on n1.*\n.*data on n1, and your local files are not used/,
  );

  const local = await resolve(services, { sources });
  t.deepEqual([local.summary[0], local.notes], ['bind ./conf: host path ./conf on n1', []]);
  const again = await resolve(services, { sources, isRemote: true, live: local.live });
  t.deepEqual(again.live, local.live);
  t.regex(again.notes[0] ?? '', /conf on n1, and your local files are not used/);
});

for (const [title, volumes, cluster, message] of [
  [
    'a node does not respond',
    ['./data:/d'],
    { sources: { './data': ['missing', 'unknown'] } },
    /cannot determine .* n2/,
  ],
  [
    'a long-syntax source is missing',
    [{ type: 'bind', source: './x', target: '/x' }],
    {},
    /does not exist on any node/,
  ],
  ['a host path lacks the permission', ['/opt/x:/x'], { usesHosts: false }, /"hosts" permission/],
  [
    'the sources are on different nodes',
    ['/a:/a', '/b:/b'],
    { sources: { '/a': ['present'], '/b': ['missing', 'present'] } },
    /no node has all/,
  ],
  [
    'a source is a link out of the project',
    ['./out:/x:ro'],
    {},
    /a link leads outside of the project/,
  ],
  ['a source is too large', ['./big:/x:ro'], {}, /exceeds the limit of 100 MiB/],
] as const) {
  test(`the deployment is refused if ${title}`, async (t) => {
    const { resolve } = project(t, 'ln -s /etc out; truncate -s 101M big');
    await t.throwsAsync(resolve(mounting(...volumes), cluster), {
      code: 'invalid-argument',
      message,
    });
  });
}

test('project files are shipped without the hosts permission, special files and outward links', async (t) => {
  const { resolve } = project(
    t,
    'mkdir -m 750 c; cd c; touch s; chmod 4711 s; mkfifo p; ln -s s in; ln -s ../x out',
  );
  const { shipments, notes } = await resolve(mounting('./c:/c:ro'), { usesHosts: false });
  t.deepEqual(await pathsIn(shipments[0]), [' 750', 'in 777', 's 711']);
  t.deepEqual(notes, [
    './c/out is not shipped, because it is a link that leaves ./c',
    './c/p is not shipped, because it is a device, socket or pipe',
    './c/s is shipped without its setuid and setgid bits',
  ]);
});

test('files outside of the project are never shipped', async (t) => {
  const { shipments, notes } = await project(t).resolve(mounting(`${import.meta.dirname}:/x:ro`));
  t.deepEqual(await pathsIn(shipments[0]), [' 755']);
  t.regex(notes.join(), /outside of the project, so it is not shipped/);
});

test('a missing source that looks like a file is reported to become a directory', async (t) => {
  const { resolve } = project(t, 'mkdir app');
  const { notes } = await resolve(
    mounting('./db.sqlite3:/db.sqlite3', './app:/app', './app/a.db:/a.db', './data:/data'),
  );
  t.deepEqual(
    notes.map((note) => /^(\S+) does not exist .* empty directory/.exec(note)?.[1]),
    ['./db.sqlite3', './app/a.db'],
  );
});

test('nested sources are the same files', async (t) => {
  const { resolve } = project(t, 'mkdir data; touch data/seed');
  const { mounts, groups, shipments } = await resolve({
    db: { volumes: ['./data:/data'] },
    log: { volumes: ['./data/logs:/logs:ro'] },
    backup: { volumes: ['.:/project:ro'] },
  });
  t.deepEqual(mounts, [
    `${DATA} content /data`,
    `${DATA} content/logs /logs ro`,
    `${DATA} content /project/data ro`,
  ]);
  t.deepEqual(groups, ['backup', 'backup', 'backup']);
  t.notRegex((await pathsIn(shipments.find(({ source }) => source === '.'))).join(), /seed/);
});

test('a missing directory in a host path is created there', async (t) => {
  const { summary } = await project(t).resolve(mounting('./d:/d', './d/sub:/sub'), {
    sources: { './d': ['present'] },
  });
  t.is(summary[1], 'bind ./d/sub: host path ./d/sub on n1, created if it is missing');
});

test('create_host_path creates a path outside of the project on the node, with a warning', async (t) => {
  const bind = { type: 'bind', source: '/srv/x', target: '/x', bind: { create_host_path: true } };
  const { mounts, notes } = await project(t).resolve(mounting(bind));
  t.deepEqual(mounts, ['/srv/x /x']);
  t.regex(notes.join(), /first task, which then cannot move/);
});

test('a volume stays a volume when the path appears, also after the stack was removed', async (t) => {
  const { resolve } = project(t);
  const first = await resolve(mounting('./data:/data'));
  const sources = { './data': ['present', 'unknown'] } as const;
  t.deepEqual((await resolve(mounting('./data:/data'), { ...first, sources })).live, first.live);
  const again = await resolve(mounting('./data:/data'), {
    sources: { ...sources, [DATA]: ['written'] },
  });
  t.deepEqual(again.mounts, first.mounts);
});

test('a host path keeps the node with its data, and only readers get new nodes', async (t) => {
  const { resolve } = project(t);
  const services = { db: { volumes: ['/a:/a'] }, web: { volumes: ['/b:/b:ro'] } };
  const { live } = await resolve(services, { sources: { '/a': ['present'], '/b': ['present'] } });
  const later = { '/a': ['unknown', 'present'], '/b': ['unknown', 'present'] } as const;
  t.deepEqual((await resolve(services, { live, sources: later })).constraints, [
    ['node.id==n1'],
    ['node.id==n1|n2'],
  ]);
  t.deepEqual((await resolve(services, { live })).live, live);
  t.deepEqual((await resolve(services, { live, usesHosts: false })).live, live);
});

test('data stays visible when a mount changes to a directory inside or around its volume', async (t) => {
  const { resolve } = project(t);
  const afterRemoval = await resolve(mounting('./data/db:/db'), {
    sources: { [DATA]: ['written'] },
  });
  t.deepEqual(afterRemoval.mounts, [`${DATA} content/db /db`]);

  const { live } = await resolve(mounting('./data:/data'));
  const widened = await resolve(mounting('.:/app'), { live });
  t.is(widened.mounts[1], `${DATA} content /app/data`);
  t.deepEqual((await resolve(mounting('.:/app'), widened)).live, widened.live);
});

test('a written host path follows the project to another directory only after it was moved', async (t) => {
  const { resolve } = project(t);
  const record = { source: './data', kind: 'host', path: '/old/data', nodes: ['n1'] };
  const Mounts = [{ Type: 'bind', Source: '/old/data', Target: '/d' }];
  const Labels = { 'shoal.binds': JSON.stringify([record]) };
  const live = [{ Name: 'app_web', Labels, Mode: {}, TaskTemplate: { ContainerSpec: { Mounts } } }];
  const deploy = (volume: string, old: SourceState) =>
    resolve(mounting(volume), { live, sources: { './data': ['present'], '/old/data': [old] } });
  for (const old of ['present', 'unknown'] as const) {
    const { mounts, notes } = await deploy('./data:/d', old);
    t.deepEqual(mounts, ['/old/data /d']);
    t.regex(notes.join(), /stays the host path \/old\/data/);
  }
  t.deepEqual((await deploy('./data:/d', 'missing')).mounts, ['./data /d']);
  t.deepEqual((await deploy('./data:/d:ro', 'present')).mounts, ['./data /d ro']);
});

test('an anonymous volume of a single replica keeps its data, also after scaling up', async (t) => {
  const { resolve } = project(t);
  const first = await resolve(mounting('/db'));
  t.deepEqual(first.mounts, [`app_${derivedVolumeKey('anon', 'web/db')}-{{.Task.Slot}} /db`]);
  t.deepEqual(first.notes, []);
  const scaled = { web: { volumes: ['/db'], scale: 3 } };
  t.deepEqual((await resolve(scaled, first)).mounts, first.mounts);

  const several = await resolve(scaled);
  t.deepEqual(several.mounts, ['/db']);
  t.deepEqual(several.notes, []);
  const global = await resolve({ web: { volumes: ['/db'], deploy: { mode: 'global' } } });
  t.regex(global.notes.join(), /starts empty in every new task/);
  const held = await resolve(mounting('/db'), { meaningOf: () => 'swarm' });
  t.deepEqual(held.mounts, ['/db']);
});

test('a new external volume must exist on a node or in the cluster', async (t) => {
  const { resolve } = project(t);
  const services = mounting('ext:/e', 'shared:/s', 'one:/o');
  await t.throwsAsync(resolve(services), { message: /^external volume "ext" not found/ });
  const { live } = await resolve(services, { sources: { ext: ['missing', 'present'] } });
  await t.notThrowsAsync(resolve(services, { live }));
  await t.notThrowsAsync(resolve(services, { sources: { ext: ['unknown'] } }));
  await t.notThrowsAsync(resolve(services, { usesHosts: false }));
});

test('a new service starts on the node that already has its volume', async (t) => {
  const { resolve } = project(t);
  const sources = {
    app_one: ['missing', 'written'],
    app_two: ['written'],
    ext: ['written', 'written'],
  } as const;
  const volumes = ['one:/o', 'two:/recorded', 'ext:/e'];
  const { adoptions, notes, live } = await resolve(mounting(...volumes), { sources });
  t.deepEqual(adoptions, [{ volume: 'app_one', nodeId: 'n2' }]);
  t.deepEqual(notes, [
    'volume ext exists on n1, n2. To choose a copy, run "shoal volume use ext NODE"',
  ]);
  t.deepEqual((await resolve(mounting(...volumes), { sources, live })).adoptions, []);

  const shared = await resolve({ web: { volumes: ['one:/o'], scale: 2 } }, { sources });
  t.deepEqual([shared.adoptions, shared.notes], [adoptions, []]);
  const scaled = await resolve({ web: { volumes: ['one:/o'], deploy: SPREAD } }, { sources });
  t.deepEqual(scaled.adoptions, []);
  t.regex(scaled.notes.join(), /exists on n2, and a task on another node starts with an empty/);
});

test('an existing volume is unplaced unless its node is recorded or adopted', async (t) => {
  const { resolve } = project(t);
  const sources = {
    app_one: ['missing', 'written'],
    app_two: ['written'],
    ext: ['written', 'written', 'written'],
  } as const;
  const volumes = ['one:/o', 'two:/recorded', 'ext:/e'];
  const unplaced = async (more: object, isScoped: boolean) =>
    (await resolve({ web: { volumes, ...more } }, { sources, isScoped })).unplaced;
  t.deepEqual(await unplaced({}, false), ['ext']);
  t.deepEqual(await unplaced({}, true), ['app_one', 'ext']);
  const cache = { deploy: { labels: { 'shoal.place-volume': 'ignore' } } };
  for (const isScoped of [false, true]) {
    t.deepEqual(await unplaced({ deploy: SPREAD }, isScoped), ['app_one']);
    t.deepEqual(await unplaced(cache, isScoped), []);
  }
});

test('a forged record does not turn a bind into a host path', async (t) => {
  const { resolve } = project(t);
  const Labels = { 'shoal.binds': '[{"source":"./data","kind":"host","path":"/"}]' };
  const live = [{ Name: 'app_web', Labels, Mode: {}, TaskTemplate: {} }];
  t.deepEqual((await resolve(mounting('./data:/data'), { live })).mounts, [
    `${DATA} content /data`,
  ]);
});

const compared = (Changes: number, ...conflicts: string[]): BindCopyJson => ({
  State: 'compared',
  InUse: true,
  Changes,
  Conflicts: conflicts.map((text) => {
    const [Kind, path] = text.split(' ') as [BindConflictJson['Kind'], string];
    return { Kind, Path: `content/${path}` };
  }),
});

/** Deploys `./data`, and changes one of its files. */
async function edited(t: ExecutionContext) {
  const { resolve, shell } = project(t, 'mkdir data; echo 1 >data/a');
  const services = mounting('./data:/data');
  const { live } = await resolve(services);
  shell('touch data/a');
  const unchanged = await resolve(services, { live, copies: [compared(1)] });
  shell('echo 2 >data/a');
  const plan = async (cluster: Cluster, choices: Partial<FileChoices> = {}) => {
    const next = await resolve(services, { live, ...cluster });
    const updates = next.shipments.flatMap(({ update }) => update ?? []);
    const found = planBinds(updates, { ...NO_CHOICES, ...choices });
    return {
      ...found,
      isUpdated: !sameValue(next.live, live),
      text: found.findings.map(findingText).join('\n'),
    };
  };
  return { plan, shell, live, unchanged };
}

test('changed files update a service, also if its volume has been written', async (t) => {
  const { plan, shell } = await edited(t);
  t.like(
    await plan({ sources: { [DATA]: ['written'] }, copies: [compared(1)], usesHosts: false }),
    {
      isUpdated: true,
      text: '',
      preparations: [{ Nodes: ['n1'], Strict: true }],
    },
  );
  shell('rm -r data');
  t.like(await plan({ copies: [compared(1)] }), { isUpdated: false, text: '' });
});

test('a conflict is refused until the longest matching path decides it', async (t) => {
  const { plan } = await edited(t);
  const copies = [
    compared(0, 'file a', 'file conf/b'),
    { ...compared(0, 'file stale'), InUse: false },
  ];
  t.regex(
    (await plan({ copies })).refusals.join(),
    /^both .* on n1 have changed \.\/data\/a, \.\/data\/conf\/b\. .*--keep-file PATH/,
  );
  t.regex(
    (await plan({ copies }, { keep: ['data/con', 'data/a'] })).refusals.join(),
    /--overwrite-file \.\/data\/conf\/b$/,
  );
  const decided = await plan({ copies }, { keep: ['.'], overwrite: ['./data/conf/'] });
  t.deepEqual(decided.refusals, []);
  const paths = { Keep: ['content/a', 'content/stale'], Overwrite: ['content/conf/b'] };
  t.like(decided.preparations, [
    { ...paths, Nodes: ['n1'], Strict: true },
    { ...paths, Nodes: ['n2'], Strict: false },
  ]);
});

test('a path to overwrite that matches no conflict causes a warning', async (t) => {
  const { plan } = await edited(t);
  const copies = [compared(0, 'file a')];
  const { notes } = await plan({ copies }, { overwrite: ['data/a', 'data/kept'] });
  t.is(notes.length, 1);
  t.regex(notes.join(), /^--overwrite-file data\/kept has no effect/);
});

test('a conflict in an idle copy is refused only if the service gets more replicas', async (t) => {
  const { resolve, shell } = project(t, 'mkdir src; echo 1 >src/conf');
  const web = (replicas: number) => ({ web: { volumes: ['./src:/app'], deploy: { replicas } } });
  const { live } = await resolve(web(1));
  shell('echo 2 >src/conf');
  const copies = [compared(1), { ...compared(0, 'file conf'), InUse: false }];
  const plan = async (replicas: number) => {
    const { shipments } = await resolve(web(replicas), { live, copies });
    return planBinds(
      shipments.flatMap(({ update }) => update ?? []),
      NO_CHOICES,
    );
  };
  const same = await plan(1);
  t.deepEqual([same.refusals, same.preparations.map(({ Nodes }) => Nodes)], [[], [['n1']]]);
  t.regex((await plan(3)).refusals.join(), /on n2 have changed \.\/src\/conf/);
});

test("a database is never overwritten, and the project's own copy of it restarts nothing", async (t) => {
  const { plan } = await edited(t);
  const { refusals } = await plan({ copies: [compared(0, 'database db')] }, { overwrite: ['.'] });
  t.regex(refusals.join(), /never merges such a directory.* --keep-file \.\/data\/db$/);
  const kept = await plan({ copies: [compared(0, 'shipped-database db')] }, { overwrite: ['.'] });
  t.deepEqual([kept.isUpdated, kept.refusals, kept.preparations], [false, [], []]);
  t.regex(kept.text, /not applied/);
});

test('a volume that lacks the deployed files gets new tasks', async (t) => {
  const { unchanged, live } = await edited(t);
  t.deepEqual(unchanged.live, live);
  const updates = unchanged.shipments.flatMap(({ update }) => update ?? []);
  t.deepEqual(planBinds(updates, NO_CHOICES).restarts, ['app_web']);
});

test('a source that can no longer be shipped is refused until it is kept', async (t) => {
  const { plan, shell } = await edited(t);
  shell('truncate -s 101M data/large');
  t.regex((await plan({})).refusals.join(), /exceeds the limit.* --keep-file \.\/data$/);
  const kept = await plan({}, { keep: ['.'] });
  t.deepEqual([kept.isUpdated, kept.refusals], [false, []]);
});

test('a node that cannot be checked is reported', async (t) => {
  const { plan } = await edited(t);
  const { text } = await plan({ copies: [{ State: 'unchecked', Problem: 'it is down' }] });
  t.regex(text, /^cannot check \.\/data of \S+ for conflicts: n1 \(it is down\)/);
});

test('a down node without a task is reported only if no other copy is in use', async (t) => {
  const { plan } = await edited(t);
  const down = { State: 'unchecked', Problem: 'it is down', InUse: false } as const;
  t.is((await plan({ copies: [compared(1), down] })).text, '');
  const { text } = await plan({ copies: [{ ...compared(1), InUse: false }, down] });
  t.regex(text, /n2 \(it is down\)/);
});

test('a node that is down holds up only the binds outside of the project', async (t) => {
  const { resolve } = project(t, 'mkdir conf; echo 1 >conf/a');
  const services = { a: { volumes: ['./conf:/conf:ro', './data:/data'] } };
  const { mounts, notes, live } = await resolve(services, { down: 'n3' });
  t.deepEqual(mounts, (await resolve(services)).mounts);
  t.regex(
    notes.join('\n'),
    /^nodes that are down were not checked for \.\/data\. Any data that n3 .*$/,
  );
  t.deepEqual((await resolve(services, { down: 'n3', live })).notes, []);
  await t.throwsAsync(resolve({ a: { volumes: ['/srv/db:/data'] } }, { down: 'n3' }), {
    message: /cannot determine .* n3 \(it is down\)/,
  });
});

test('replicas have no copy of their own of a replicated bind', async (t) => {
  const { resolve } = project(t);
  const a = { volumes: ['./data:/data', 'one:/one'], deploy: SPREAD };
  const services = { a, b: a };
  const { notes } = await resolve(services, { replicated: [DATA] });
  t.regex(notes.join(), /own copy of volume app_one, because/);
  t.deepEqual((await resolve(services, { replicated: [DATA, 'app_one'] })).notes, []);
});

test('services with the Swarm meaning keep their binds', async (t) => {
  const { resolve } = project(t);
  const services = { a: { volumes: ['./data:/data'] }, b: { volumes: ['./data:/data'] } };
  const { mounts, groups, notes } = await resolve(services, { meaningOf: () => 'swarm' });
  t.deepEqual(
    [mounts, groups],
    [
      ['./data /data', './data /data'],
      [undefined, undefined],
    ],
  );
  t.regex(notes.join(), /each node has its own copy of \.\/data/);
});

test('a group is transitive, and has the constraints and reservations of all members', async (t) => {
  const { resolve } = project(t);
  const resources = { reservations: { cpus: '0.75', memory: '1M' } };
  const services = {
    b: {
      volumes: ['one:/1'],
      deploy: { resources, placement: { constraints: ['node.hostname!=n1'] } },
    },
    c: { volumes: ['one:/1:ro', 'two:/2', 'nfs:/n'], deploy: { resources } },
    d: { volumes: ['two:/2'] },
    e: { volumes: ['nfs:/n', '/etc/localtime:/etc/localtime'] },
    f: { volumes: ['/etc/localtime:/etc/localtime'] },
  };
  const { groups, constraints, live } = await resolve(services);
  t.deepEqual(groups, ['b', 'b', 'b', undefined, undefined]);
  t.deepEqual(constraints[2], ['node.hostname!=n1']);
  t.is(live[2]?.Labels?.['shoal.place-group-reserve'], 'cpus=1.5,memory=2097152');
  t.is((await resolve({ a: { volumes_from: ['d'] }, ...services }, { live })).groups[0], 'b');
});

for (const [deploy, reason] of [
  [{ mode: 'global' }, 'app_b can have tasks on several nodes'],
  [SPREAD, 'app_b can have tasks on several nodes'],
  [{ placement: { constraints: ['node.hostname==n2'] } }, 'no node satisfies the constraints'],
] as const) {
  test(`services get no group with ${JSON.stringify(deploy)}`, async (t) => {
    const a = {
      volumes: ['one:/1'],
      deploy: { placement: { constraints: ['node.hostname==n1'] } },
    };
    const { groups, notes } = await project(t).resolve({ a, b: { volumes: ['one:/1'], deploy } });
    t.deepEqual(groups, [undefined, undefined]);
    t.true(
      notes
        .join()
        .startsWith(
          `app_a, app_b: each node has its own copy of volume app_one, because ${reason}`,
        ),
    );
  });
}

const WRITTEN = { [DATA]: ['written'] } as const;
const pair = (mount: string, scale = 2) => ({
  a: { volumes: [mount] },
  b: { volumes: [mount], scale },
});

// biome-ignore format: a table
for (const [mount, isGrouped, copies, cluster] of [
  ['one:/media', true],
  ['one:/media:ro', true],
  ['one:/run/app', true],
  ['one:/var/log/app', false],
  ['./missing:/data', true, 'one'],
  ['./blank:/data', true, 'one'],
  ['./missing:/app/logs', false],
  ['./data:/app', false],
  ['/srv/a:/data', true, undefined, { sources: { '/srv/a': ['present', 'present'] } }],
  ['/mnt/nas:/data', false, undefined, { sources: { '/mnt/nas': ['present', 'present'] }, fileServer: NODES }],
] as const) {
  test(`replicas that share ${mount} ${isGrouped ? 'join the group' : 'are spread'}`, async (t) => {
    const { resolve } = project(t, 'mkdir data blank; echo 1 >data/a; touch blank/.keep');
    const first = await resolve(pair(mount), cluster);
    t.deepEqual(first.groups, isGrouped ? ['a', 'a'] : [undefined, undefined]);
    t.deepEqual([first.copyModes, first.notes], [[undefined, copies], []]);
    const second = await resolve(pair(mount), { ...cluster, live: first.live });
    t.deepEqual(second.live, first.live);
    t.deepEqual((await resolve(pair(mount, 1), cluster)).groups, ['a', 'a']);
  });
}

test('more replicas end a group only if its bind is known to be unwritten, and not silently', async (t) => {
  const { resolve } = project(t, 'mkdir data; echo 1 >data/a');
  const { live } = await resolve(pair('./data:/app', 1));
  for (const cluster of [{ sources: WRITTEN }, { down: 'n3' }, { usesHosts: false }])
    t.deepEqual((await resolve(pair('./data:/app'), { ...cluster, live })).groups, ['a', 'a']);
  const { groups, summary } = await resolve(pair('./data:/app'), { live });
  t.deepEqual(groups, [undefined, undefined]);
  t.regex(summary.join(), /app_a, app_b leave their placement group/);
});

/** Returns specs without the labels that join replicas, as 0.7.0 has deployed them. */
const apart = (specs: readonly ServiceSpecJson[]) =>
  specs.map((spec) => {
    const { 'shoal.place-group': _, 'shoal.place-copies': __, ...Labels } = spec.Labels ?? {};
    return { ...spec, Labels };
  });

test('services that were deployed with separate copies keep them, until the file joins them', async (t) => {
  const { resolve } = project(t, 'mkdir src; echo 1 >src/a');
  const [src, media] = ['./src:/app', 'one:/media'];
  const indirect = {
    a: { volumes: [media, src] },
    b: { volumes: [media] },
    c: { volumes: [src], scale: 2 },
  };
  for (const services of [pair(media), pair('./data:/data'), indirect]) {
    const live = apart((await resolve(services)).live);
    const kept = await resolve(services, { live });
    t.deepEqual(kept.live, live);
    t.regex(kept.notes.join(), /own copy of .*x-copies: one/);
  }
  const live = apart((await resolve(pair(media))).live);
  const deploy = { labels: { 'shoal.place-copies': 'one' } };
  for (const services of [
    pair(media, 1),
    { ...pair(media), c: { volumes: [media] } },
    { ...pair(media), b: { volumes: [media], scale: 2, deploy } },
  ])
    t.is((await resolve(services, { live })).groups[1], 'a');
});

test('a host path gets the nodes that have its files or its record', async (t) => {
  const { resolve } = project(t);
  const services = mounting('/srv/a:/data');
  const sources = { '/srv/a': ['present', 'present'] } as const;
  const nodesOf = async (cluster: Cluster) =>
    (await resolve(services, { sources, ...cluster })).constraints[0]?.join().split('==')[1];
  t.is(await nodesOf({ empty: NODES }), 'n1|n2');
  t.is(await nodesOf({ empty: ['n1'] }), 'n2');
  t.is(await nodesOf({ empty: ['n1'], homes: ['n1'] }), 'n2');
  t.is(await nodesOf({ empty: NODES, homes: ['n3'], down: 'n3' }), 'n1|n2|n3');
  const { live } = await resolve(services, { sources: { '/srv/a': ['present'] } });
  t.is(await nodesOf({ live, homes: ['n1'] }), 'n1');
  t.is(await nodesOf({ live, fileServer: NODES }), 'n1|n2');
  const gone = { live, homes: ['n1'], sources: { '/srv/a': ['missing', 'present'] } } as const;
  t.is(await nodesOf(gone), 'n2', 'the directory was moved');
  t.is(await nodesOf({ ...gone, empty: ['n2'] }), 'n1|n2');
});

const proxy = { volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro'] };
const sources = { '/var/run/docker.sock': ['present', 'present', 'present'] } as const;
const constrained = (constraint: string) => ({
  deploy: { placement: { constraints: [constraint] } },
});

test("a service with Docker's socket gets a warning, unless it sees the whole stack", async (t) => {
  const { resolve } = project(t);
  const services = { proxy, web: {}, logs: { ...proxy, deploy: { mode: 'global' } } };
  const [note = '', ...others] = socketNotes((await resolve(services, { sources })).live);
  t.regex(note, /^app_proxy mounts Docker's socket, .* one node: .*x-single-node/);
  t.deepEqual(others, []);
  t.deepEqual(socketNotes((await resolve(services, { sources, singleNode: 'n1' })).live), []);
});

test('x-single-node makes the stack one group with the constraints of all services', async (t) => {
  const { resolve } = project(t);
  const services = { proxy, web: constrained('node.hostname!=n1'), db: { volumes: ['one:/1'] } };
  const { groups, constraints } = await resolve(services, { sources, singleNode: true });
  t.deepEqual(groups, Array(3).fill('single-node'));
  t.deepEqual(constraints, Array(3).fill(['node.hostname!=n1']));
  const divided = { ...services, db: constrained('node.hostname==n1') };
  await t.throwsAsync(resolve(divided, { sources, singleNode: true }), {
    message: /^x-single-node: no node satisfies the constraints/,
  });
});

test('x-single-node must name a suitable node for services with several tasks', async (t) => {
  const { resolve } = project(t);
  await t.throwsAsync(resolve({ web: { deploy: SPREAD } }, { singleNode: true }), {
    message: /app_web can have tasks on several nodes.*host name of a node/,
  });
  const services = { web: { scale: 2 }, db: constrained('node.hostname!=n1') };
  t.deepEqual((await resolve(services, { singleNode: 'n2' })).constraints, [
    ['node.hostname==n2'],
    ['node.hostname!=n1', 'node.hostname==n2'],
  ]);
  for (const [singleNode, message] of [
    ['n1', /n1 does not satisfy the constraints .* of app_db/],
    ['n4', /exactly one node, not "n4"/],
  ] as const)
    await t.throwsAsync(resolve(services, { singleNode }), { message });
});

test('a read-only source that has left the project causes one warning', async (t) => {
  const { resolve, shell } = project(t, 'echo 1 >app.conf');
  const services = { web: { volumes: ['./app.conf:/etc/app.conf:ro'] } };
  const first = await resolve(services);
  shell('rm app.conf');
  const second = await resolve(services, { live: first.live });
  t.regex(second.notes.join(), /^\.\/app\.conf does not exist in the project/);
  t.deepEqual((await resolve(services, { live: second.live })).notes, []);
});

test('a rollback compares a bind that has its version only if it updates the services', async (t) => {
  const { resolve } = project(t, 'mkdir src; echo 1 >src/run.sh');
  const { live } = await resolve({ web: { volumes: ['./src:/app'] } });
  const Copy = { State: 'compared', Conflicts: [{ Path: 'content/run.sh', Kind: 'file' }] };
  const api = { post: async () => ({ Nodes: [{ ID: 'n1', Hostname: 'n1', Copy }] }) };
  const refusals = async (updated: string[]) =>
    planBinds(await rollbackUpdates(api as never, 'app', live, live, updated), NO_CHOICES).refusals;
  t.deepEqual(await refusals([]), []);
  t.regex((await refusals(['app_web'])).join(), /--overwrite-file \.\/src\/run\.sh/);
});

test('a link that leaves its source is a held input of the services that mount the source', async (t) => {
  const { resolve } = project(t, 'mkdir conf; ln -s ../../outside conf/site');
  const { shipments, live } = await resolve({ web: { volumes: ['./conf:/conf:ro'] }, db: {} });
  t.deepEqual(
    skippedLinksOf(shipments, live).map(({ service, name, result }) => [service, name, result]),
    [['app_web', './conf/site', 'held']],
  );
});
