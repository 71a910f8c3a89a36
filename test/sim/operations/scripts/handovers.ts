// Releases that pass data from one service to another, and deferred work that meets later changes.

import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { withReplicas } from '../../../../shared/model/service/replicas.ts';
import { STACK } from '../client.ts';
import { TEAM_USER } from '../operator.ts';
import { restarted, type SpecOptions, serviceSpec, stackSpec, withContainer } from '../specs.ts';
import { TEAM } from '../stack-file.ts';
import { FOLLOW, on, type Steps, type Story } from './story.ts';

const TIMEOUT = { timeoutMs: 20_000 };
/** Longer than a heartbeat period plus 1 s, and shorter than the time after which a node is marked as down. */
const SILENT_MS = 2_300;
const writer = (key: string, source: string, more: SpecOptions = {}, image = 'app:1') =>
  stackSpec(key, image, { data: [source], labels: FOLLOW, task: on('n0'), ...more });
const web = (image: string, more: SpecOptions = {}) =>
  stackSpec('web', image, { labels: { team: TEAM }, ...more });
const after = (service: string, earlier: string) => ({
  needs: [{ service: `${STACK}_${service}`, on: `${STACK}_${earlier}`, until: 'healthy' }],
});

/** Checks that the newest release has succeeded, and that exactly these services of the stack are ready. */
async function expectStack(steps: Steps, ...keys: string[]): Promise<void> {
  await steps.world.run(1_000);
  const names = [...steps.world.store.sorted('service')].map(({ spec }) => spec?.name ?? '').sort();
  const isRight =
    sameValue(
      names,
      keys.map((key) => `${STACK}_${key}`),
    ) && names.every((name) => steps.ready(name).length > 0);
  const { state, message } = steps.history()[0] ?? {};
  steps.expect(
    isRight && state === 'deployed',
    `the stack has [${names}] after a release that is ${state} ${message}`,
  );
}

export const HANDOVER_STORIES = {
  'two replicas on two nodes are updated again and again': async (steps) => {
    for (const id of ['n2', 'n3', 'n4']) await steps.drain(id);
    await steps.start(serviceSpec('other', 'other:1', { replicas: 3, task: on('n1') }));
    await steps.start(serviceSpec('web', 'web:1', { replicas: 2, order: 'start-first' }));
    for (let update = 0; update < 4; update++) {
      await steps.update('web', restarted);
      await steps.world.run(10_000);
      steps.expect(new Set(steps.nodesOf('web')).size === 2, 'the replicas share a node');
    }
  },
  'a service is renamed atomically, and the renaming is rolled back': async (steps) => {
    await steps.release([writer('db', 'data')]);
    await steps.release([writer('postgres', 'data')], { atomic: true, ...TIMEOUT });
    await expectStack(steps, 'postgres');
    await steps.rollBack(TIMEOUT);
    await steps.untilReleased();
    await expectStack(steps, 'db');
  },
  'a service is renamed without pruning': async (steps) => {
    await steps.release([writer('db', 'data')]);
    await steps.refused(steps.deploy([writer('postgres', 'data')], { keeps: true }), /--prune/);
  },
  'a service is renamed during a recovery': async (steps) => {
    const { world } = steps;
    await steps.release([writer('db', 'data', { task: {} })]);
    await steps.backUp();
    await world.run(10_000);
    const backup = world.backups.newestState();
    if (backup === undefined) return steps.expect(false, 'there is no backup');
    for (const host of world.hosts) host.destroy();
    await world.run(5_000);
    world.restore(backup, 1);
    await world.run(5_000);
    await steps.refused(
      steps.deploy([writer('postgres', 'data', { task: {} })]),
      /not be restored/,
    );
  },
  'a new service takes over a volume on a drained node': async (steps) => {
    await steps.release([writer('db', 'data', { task: {} }), web('web:1')]);
    const [id = ''] = steps.nodesOf('shop_db');
    await steps.release([web('web:1')]);
    await steps.drain(id);
    await steps.release([writer('postgres', 'data', { task: {} }), web('web:1')], TIMEOUT);
    await expectStack(steps, 'postgres', 'web');
  },
  'the node of a renamed service is cut off': async (steps) => {
    const { world } = steps;
    await steps.release([writer('db', 'data', { task: {} })]);
    const [id = ''] = steps.nodesOf('shop_db');
    world.host(id).partition();
    await steps.deploy([writer('postgres', 'data', { task: {} })]);
    await world.run(20_000);
    steps.expect(
      steps.service('shop_postgres') === undefined,
      'the new service is created while the old task can write',
    );
    world.host(id).repair();
    await steps.untilReleased();
    await expectStack(steps, 'postgres');
  },
  'a service is renamed after its node has missed a heartbeat': async (steps) => {
    const { world } = steps;
    await steps.release([writer('db', 'data', { task: {} })]);
    const host = world.host(steps.nodesOf('shop_db')[0] ?? '');
    host.die();
    await world.run(SILENT_MS);
    await steps.deploy([writer('postgres', 'data', { task: {} })], TIMEOUT);
    await world.run(10_000);
    const isKept = steps.service('shop_db') !== undefined && steps.history()[0]?.state === 'failed';
    steps.expect(isKept, 'the old service is removed although its node is silent');
    host.repair();
  },
  'a service is renamed just after its node has died': async (steps) => {
    const { world } = steps;
    await steps.release([writer('db', 'data', { task: {} })]);
    const host = world.host(steps.nodesOf('shop_db')[0] ?? '');
    host.die();
    await steps.deploy([writer('postgres', 'data', { task: {} })], { atomic: true, ...TIMEOUT });
    await world.run(3 * TIMEOUT.timeoutMs);
    steps.expect(
      steps.history()[0]?.state === 'paused',
      'the release gives up without either service',
    );
    host.repair();
    await steps.untilReleased();
    await expectStack(steps, 'postgres');
  },
  'a service that gives its bind away rolls itself back': async (steps) => {
    const update = { parallelism: 1, failureAction: 'rollback', monitorNs: 2e9 };
    await steps.release([writer('a', '/srv/data')]);
    await steps.release(
      [stackSpec('a', 'bad', { update, task: on('n0') }), writer('b', '/srv/data')],
      TIMEOUT,
    );
    await steps.world.run(5_000);
  },
  'two services exchange their volumes': async (steps) => {
    await steps.release([writer('a', 'one'), writer('b', 'two')]);
    await steps.release([writer('a', 'two'), writer('b', 'one')], TIMEOUT);
    await expectStack(steps, 'a', 'b');
  },
  'a failing release supersedes a renaming': async (steps) => {
    await steps.release([writer('db', 'data')]);
    await steps.deploy([writer('postgres', 'data')], { atomic: true });
    await steps.world.run(300);
    await steps.release([writer('pg', 'data', {}, 'bad')], { atomic: true, ...TIMEOUT });
    await expectStack(steps, 'db');
  },
  "a preview declares another stack's volume": async (steps) => {
    await steps.start(serviceSpec('prod_db', 'app:1', { data: ['live'], task: on('n0') }));
    const mounts = [
      {
        type: 'volume',
        source: 'live',
        target: '/data',
        volume: { labels: { [STACK_LABEL]: STACK } },
      },
    ];
    const preview = stackSpec('db', 'app:1', { task: { ...on('n0'), container: { mounts } } });
    await steps.refused(
      steps.deploy([preview], { expiresInMs: 60_000, allowSharedVolumes: true }),
      /belongs to another stack/,
    );
  },
  'a rollback needs a volume that was removed': async (steps) => {
    await steps.release([writer('db', 'old')]);
    await steps.release([writer('db', 'new')]);
    steps.world.removeSource('old');
    await steps.refused(steps.rollBack(), /no longer exists/);
  },
  'a privilege is removed and a service is scaled before an undo': async (steps) => {
    const task = { container: { capabilityAdd: ['CAP_NET_ADMIN'] } };
    await steps.release([web('web:1', { task }), stackSpec('db', 'db:1')]);
    await steps.deploy([web('web:2', { task }), stackSpec('db', 'bad')], {
      atomic: true,
      ...after('db', 'web'),
    });
    await steps.world.run(300);
    await steps.update('shop_web', (spec) =>
      withReplicas(withContainer({ capabilityAdd: [] })(spec), 2),
    );
    await steps.untilReleased();
  },
  'a release replaces the removal of a privilege whose step is running': async (steps) => {
    const version = (image: string, capabilityAdd: string[]) =>
      web(image, {
        preStart: { steps: [{ image: 'migrate:1' }] },
        task: { container: { capabilityAdd } },
      });
    await steps.release([version('web:1', ['CAP_NET_ADMIN'])]);
    await steps.update('shop_web', withContainer({ capabilityAdd: [] }));
    await steps.release([version('bad', [])], { atomic: true, ...TIMEOUT });
  },
  'a service is removed before an undo': async (steps) => {
    await steps.release([web('web:1'), stackSpec('db', 'db:1')]);
    await steps.deploy([web('web:2'), stackSpec('db', 'db:2')], { atomic: true });
    await steps.world.run(100);
    // The next release does not wait for the service, but inherits its unfinished change.
    await steps.deploy([stackSpec('cache', 'bad')], { atomic: true, keeps: true, ...TIMEOUT });
    await steps.remove('service', 'shop_web');
    await steps.untilReleased();
    steps.expect(
      steps.service('shop_web') === undefined,
      'an undo creates a service that the operator has removed',
    );
  },
  'a service is scaled while its release waits': async (steps) => {
    await steps.release([web('web:1'), stackSpec('db', 'db:1')]);
    await steps.deploy([web('web:2'), stackSpec('db', 'db:2')], after('web', 'db'));
    await steps.update('shop_web', (spec) => withReplicas(spec, 2));
    await steps.untilReleased();
    steps.expect(steps.ready('shop_web').length === 2, 'a waiting release reverts a manual change');
  },
  "a service leaves its author's scope before an undo": async (steps) => {
    const db = (image: string) => stackSpec('db', image, { labels: { team: TEAM } });
    await steps.release([web('web:1'), db('db:1')]);
    await steps.deploy([web('web:2'), db('bad')], {
      atomic: true,
      caller: TEAM_USER,
      ...after('db', 'web'),
    });
    await steps.world.run(300);
    await steps.update('shop_web', (spec) => ({ ...spec, labels: { ...spec.labels, team: 'b' } }));
    await steps.untilReleased();
  },
  'many releases fail in a row': async (steps) => {
    await steps.release([web('web:1')]);
    await steps.release([web('web:2')]);
    for (let i = 0; i < 6; i++) await steps.release([web(`bad:${i}`)], { atomic: true });
    await steps.world.run(2_000);
  },
} satisfies Record<string, Story>;
