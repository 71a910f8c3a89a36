// The swarm object, nodes, secrets, configs, overlay networks and stacks.
import { rmSync } from 'node:fs';
import test from 'ava';
import { until } from '../e2e/support/cluster.ts';
import {
  CLUSTER,
  FILES,
  FILTERS,
  LEAVING,
  OBJECTS,
  wordsOf,
  writeFiles,
} from '../e2e/tables/cluster-flags.ts';
import type { Engine } from './support/engine.ts';
import { eventTime } from './support/event-time.ts';
import { differentialSuite, IS_FULL_RUN } from './support/suite.ts';
import { filters, observeService, taskIn, UNORDERED, updateByCli } from './support/swarm.ts';

writeFiles();
test.after.always(() => rmSync(FILES, { recursive: true, force: true }));

const compare = differentialSuite({
  name: 'swm',
  section: 'Clusters, nodes, secrets and overlay networks',
  swarm: true,
});

/** Each cluster has its own key. */
const ISSUER = ['*.CertIssuerPublicKey'];

async function observeCluster(engine: Engine, label: string): Promise<void> {
  const options = { label, measured: ISSUER, unordered: UNORDERED };
  await engine.observe('swarm', 'GET /swarm', options);
  const { Cluster, ...rest } = (await engine.request('GET /info')).body.Swarm;
  engine.record('swarm', Cluster, options);
  engine.record('swarm-info', rest, options);
  const { body } = await engine.request('GET /nodes');
  engine.record('node', body[0], options);
}

/** Records whether each row succeeds. */
async function observeRows(engine: Engine, rows: readonly (readonly [string, RegExp])[]) {
  for (const [command] of rows) {
    const words = wordsOf(command);
    const { code } = await updateByCli(engine, words);
    const name = words.slice(0, 2).join('-');
    engine.record(
      `exit-code ${name} ${words.slice(2).join(' ').replace(FILES, '')}`.replace(
        / \S*\d+\.\d+\.\d+\.\d+\S*/g,
        '',
      ),
      code,
    );
  }
}

compare('a new cluster and its node match Docker', async (engine) => {
  await observeCluster(engine, 'new');
  await engine.observe('swarm-unlock-key', 'GET /swarm/unlockkey');
  await updateByCli(engine, wordsOf('swarm update --cert-expiry 8760h --task-history-limit 2'));
  await updateByCli(engine, wordsOf('node update --label-add a=b h1'));
  await observeCluster(engine, 'updated');
  await updateByCli(engine, wordsOf('node update --label-rm a h1'));
  const { Version, Spec } = (await engine.request('GET /nodes/h1')).body;
  for (const [line, body] of [
    ['GET /nodes/missing'],
    ['DELETE /nodes/missing'],
    ['DELETE /nodes/h1'],
    [`GET /nodes?${filters({ color: ['red'] })}`],
    [`POST /nodes/h1/update?version=${Version.Index}`, { ...Spec, Availability: 'never' }],
    [`POST /nodes/h1/update?version=${Version.Index}`, { ...Spec, Role: 'worker' }],
    ['POST /swarm/update?version=x', {}],
    ['POST /swarm/init', { ListenAddr: '0.0.0.0:2377' }],
    ['POST /swarm/unlock', { UnlockKey: 'a' }],
    ['POST /swarm/leave'],
  ] as const) {
    await engine.observe('swarm-error', line, { body, label: line.replace(/\d+$/, '') });
  }
});

compare('a cluster volume without a running driver matches Docker', async (engine) => {
  const ClusterVolumeSpec = {
    Group: 'g',
    AccessMode: { Scope: 'multi', Sharing: 'all', MountVolume: { FsType: 'xfs' } },
    AccessibilityRequirements: { Requisite: [{ Segments: { zone: 'a' } }] },
    CapacityRange: { RequiredBytes: 1024, LimitBytes: 2048 },
  };
  const body = { Name: 'data', Driver: 'disk', DriverOpts: { a: 'b' }, ClusterVolumeSpec };
  await engine.observe('cluster-volume', 'POST /volumes/create', { body });
  // Shoal's leader records that the driver is missing, which also changes the volume's version.
  const { ID, Version } = await until('the volume to settle', async () => {
    const { ClusterVolume } = (await engine.request('GET /volumes/data')).body;
    return (engine.running.name === 'dockerd' || 'Problem' in ClusterVolume) && ClusterVolume;
  });
  const update = `PUT /volumes/${ID}?version=${Version.Index}`;
  const paused = { Spec: { Availability: 'pause' } };
  await engine.observe('cluster-volume-update', update, { body: paused, label: 'pause' });
  await engine.observe('cluster-volume', 'GET /volumes/data');
  const typeless = { ...body, Name: 'other', ClusterVolumeSpec: { AccessMode: {} } };
  for (const [label, line, given] of [
    ['taken', 'POST /volumes/create', body],
    ['no name', 'POST /volumes/create', { ...body, Name: '' }],
    ['no type', 'POST /volumes/create', typeless],
    ['old version', update, paused],
    ['no version', 'PUT /volumes/data', paused],
    ['update missing', 'PUT /volumes/missing?version=1', paused],
    ['inspect missing', 'GET /volumes/missing'],
    ['remove missing', 'DELETE /volumes/missing'],
  ] as const) {
    await engine.observe('cluster-volume-error', line, { body: given, label });
  }
  await engine.observe('cluster-volume-remove', 'DELETE /volumes/data?force=1');
});

for (const kind of ['secret', 'config']) {
  compare(`a ${kind} matches Docker from creation to removal`, async (engine) => {
    const since = await eventTime();
    const [path, Data] = [`/${kind}s`, 'dGV4dA=='];
    for (const body of [
      { Name: 'plain', Data },
      { Name: 'full', Data, Labels: { a: 'b' }, Templating: { Name: 'golang', Options: {} } },
    ]) {
      await engine.observe(kind, `POST ${path}/create`, { body });
      await engine.observe(kind, `GET ${path}/${body.Name}`);
    }
    for (const given of [{ name: ['pl'] }, { names: ['pl'] }, { label: ['a=b'] }]) {
      await engine.observe(`${kind}-${Object.keys(given)}`, `GET ${path}?${filters(given)}`);
    }
    const { Version, Spec } = (await engine.request(`GET ${path}/plain`)).body;
    const update = `POST ${path}/plain/update?version=${Version.Index}`;
    for (const [label, line, body] of [
      ['taken', `POST ${path}/create`, { Name: 'plain', Data }],
      ['empty', `POST ${path}/create`, { Name: 'empty' }],
      ['bad name', `POST ${path}/create`, { Name: '-', Data }],
      ['other data', update, { ...Spec, Data: 'b3RoZXI=' }],
      ['other name', update, { ...Spec, Name: 'other' }],
      ['missing', `GET ${path}/missing`],
      ['missing', `DELETE ${path}/missing`],
    ] as const) {
      await engine.observe(`${kind}-error`, line, { body, label });
    }
    await engine.observe(kind, update, { body: { ...Spec, Labels: { c: 'd' } }, label: 'update' });
    await engine.observe(kind, `GET ${path}/plain`);
    for (const name of ['full', 'plain']) await engine.observe(kind, `DELETE ${path}/${name}`);
    const events = await until('five events', async () => {
      const query = `since=${since}&until=${await eventTime()}&${filters({ type: [kind] })}`;
      const { body } = await engine.request(`GET /events?${query}`);
      return Array.isArray(body) && body.length === 5 && body;
    });
    engine.record(`${kind}-event`, events);
  });
}

compare('overlay networks match Docker', async (engine) => {
  const subnet = { Subnet: '10.130.0.0/24', IPRange: '10.130.0.128/25', Gateway: '10.130.0.1' };
  for (const [label, fields] of Object.entries({
    minimal: {},
    empty: { Options: {}, Labels: {}, IPAM: { Driver: 'default', Config: [], Options: {} } },
    flags: { Attachable: true, Internal: true, Labels: { a: 'b' }, CheckDuplicate: true },
    subnet: { IPAM: { Config: [subnet] } },
    'no gateway': { IPAM: { Config: [{ Subnet: '10.131.0.0/24' }] } },
    options: { Options: { 'com.docker.network.driver.mtu': '1300' } },
  })) {
    const body = { Name: 'over', Driver: 'overlay', ...fields };
    await engine.observe('overlay', 'POST /networks/create', { body, label });
    await until(
      'the allocation',
      async () =>
        (await engine.request('GET /networks/over')).body.Options?.[
          'com.docker.network.driver.overlay.vxlanid_list'
        ],
    );
    const measured = ['*.vxlanid_list'];
    await engine.observe('overlay', 'GET /networks/over', { label, measured });
    await engine.observe('overlay', `GET /networks?${filters({ name: ['over'] })}`, {
      label,
      measured,
    });
    await engine.observe('overlay-error', 'POST /networks/create', { body, label });
    await engine.observe('overlay', 'DELETE /networks/over', { label });
  }
  await engine.observe('overlay-ingress', 'GET /networks/ingress');
});

compare('a stack with every Compose key, and every list filter, match Docker', async (engine) => {
  await engine.ok(`stack deploy --detach --resolve-image never -c ${FILES}/keys.yaml k`);
  const task = await taskIn(engine, 'k_all', 'running');
  await observeService(engine, 'k_all', 'stack');
  const measured = ['*.vxlanid_list'];
  await engine.observe('task', `GET /tasks/${task}`, { measured });
  await engine.observe('overlay-used', 'GET /networks/k_net?verbose=true', { measured });
  await engine.observe('overlay-error', 'DELETE /networks/k_net');
  await engine.observe('secret-error', 'DELETE /secrets/k_s');
  for (const [list, ...rows] of IS_FULL_RUN ? FILTERS : []) {
    for (const filter of rows.filter((row) => row !== 'id').map((row) => row.split('|')[0])) {
      const { code, stdout } = await engine.docker(`${list} --quiet --filter ${filter}`);
      engine.record(
        `filter ${filter}`,
        { code, rows: stdout.split('\n').length - 1 },
        { label: list },
      );
    }
  }
  await engine.ok('stack rm k');
});

if (IS_FULL_RUN) {
  compare('each row of the flag tables succeeds or fails as in Docker', async (engine) => {
    // Volumes have scenarios of their own.
    await observeRows(
      engine,
      OBJECTS.filter(([command]) => !/^volume |--volume csi/.test(command)),
    );
    await engine.ok('swarm leave --force');
    await observeRows(engine, CLUSTER(engine.running.host));
    await until(
      'the root rotation',
      async () => !(await engine.request('GET /swarm')).body.RootRotationInProgress,
    );
    await observeRows(engine, LEAVING);
    engine.record('swarm-info', (await engine.request('GET /info')).body.Swarm);
    for (const path of ['swarm', 'nodes', 'services', 'tasks', 'secrets', 'configs']) {
      await engine.observe('swarm-inactive', `GET /${path}`);
    }
  });
}
