// The gate for writing: start-first updates of services with data, a second stack, and interrupted moves.
import { MovePhase, type ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { withReplicas } from '../../../../shared/model/service/replicas.ts';
import { STACK } from '../client.ts';
import { type SpecOptions, serviceSpec, stackSpec } from '../specs.ts';
import { on, type Steps, type Story } from './story.ts';

const DEPLOYED = { 'stack.meaning': 'compose' };
const ROUTE = { 'shoal.http.host': 'db.example.com', 'shoal.http.port': '80' };

const labeledVolume = (source: string, labels: Record<string, string>) => ({
  ...on('n0'),
  container: { mounts: [{ type: 'volume', source, target: '/data0', volume: { labels } }] },
});

/** Deploys a service with the order start-first, updates it, and rolls the update back. */
async function updateAndRollBack(steps: Steps, options: SpecOptions): Promise<void> {
  const labels = { ...DEPLOYED, ...options.labels };
  const version = (image: string): ServiceSpec[] => [
    stackSpec('db', image, { order: 'start-first', task: on('n0'), ...options, labels }),
  ];
  const expectImage = async (image: string) => {
    await steps.world.run(5_000);
    const images = steps.ready('shop_db').map(({ spec }) => spec?.container?.image);
    steps.expect(images.join() === image, `the database runs [${images}] instead of ${image}`);
  };
  await steps.release(version('db:1'));
  await steps.release(version('db:2'));
  await expectImage('db:2');
  await steps.rollBack();
  await steps.untilReleased();
  await expectImage('db:1');
}

/** Moves a volume with the policy `prefer`, and kills its source during the first pass. */
async function loseSource(steps: Steps, afterLoss?: () => Promise<unknown>): Promise<void> {
  const { world } = steps;
  const labels = { 'shoal.place-volume': 'prefer' };
  const source = await steps.startOne(serviceSpec('db', 'db:1', { data: ['data'], labels }));
  await steps.changeLocation('move', 'data', steps.idleNode);
  await steps.untilMove(MovePhase.COPYING);
  world.host(source).die();
  await afterLoss?.();
  await world.run(40_000);
  world.host(source).repair();
  const isBack = () =>
    steps.nodesOf('db').join() === source && !world.store.get('location', 'data')?.move;
  await world.until('the database to return', isBack);
}

export const WRITER_STORIES = {
  'a database on a volume asks for start-first': (steps) =>
    updateAndRollBack(steps, { data: ['data'] }),
  'a database on a bind asks for start-first': (steps) =>
    updateAndRollBack(steps, { data: ['/srv/data'] }),
  'a service with a route and the volume of its image asks for start-first': (steps) =>
    updateAndRollBack(steps, {
      labels: ROUTE,
      task: labeledVolume('data', { 'stack.image-volume': 'true' }),
    }),
  'a second stack names the same volume': async (steps) => {
    const ofStack = (stack: string) => labeledVolume('live', { [STACK_LABEL]: stack });
    const labels = { [STACK_LABEL]: 'prod' };
    await steps.start(serviceSpec('prod_db', 'db:1', { labels, task: ofStack('prod') }));
    const copy = stackSpec('db', 'db:1', { task: ofStack(STACK) });
    await steps.refused(steps.deploy([copy]), /another stack writes to volume live/);
  },
  'a one-off task has the command of a running database': async (steps) => {
    await steps.start(serviceSpec('db', 'db:1', { data: ['data'] }));
    await steps.runOneOff('db', ['client']);
    await steps.refused(steps.runOneOff('db'), /second server/);
  },
  'a database is scaled up while a one-off task runs its server': async (steps) => {
    const { world } = steps;
    const usual = world.behaviorOf;
    world.behaviorOf = (task) => ({ ...usual(task), end: undefined });
    await steps.create('service', serviceSpec('db', 'db:1', { data: ['data'], replicas: 0 }));
    await steps.runOneOff('db');
    await steps.update('db', (spec) => withReplicas(spec, 1));
    await world.until('the database', () => steps.ready('db').length === 1);
  },
  'a cluster with one manager is to replicate a volume': async (steps) => {
    await steps.start(serviceSpec('db', 'db:1', { data: ['data'] }));
    const volumes = [{ volume: 'data', convertTo: 'replicated' }];
    await steps.refused(
      steps.replaceVolumes({ id: 'conversion1', volumes }),
      /requires 3 managers/,
    );
  },
  'a new stack has three services with volumes': async (steps) => {
    const names = ['db', 'files', 'queue'];
    await steps.release(
      names.map((name) =>
        stackSpec(name, 'db:1', { data: [name], labels: { 'shoal.lifecycle': 'compose' } }),
      ),
    );
    const nodes = new Set(names.flatMap((name) => steps.nodesOf(`shop_${name}`)));
    steps.expect(nodes.size === 1, 'the loss of more than one node would stop the stack');
  },
  'the source of a requested move is lost': (steps) => loseSource(steps),
  'a move is cancelled after its source was lost': (steps) =>
    loseSource(steps, () => steps.changeLocation('cancel', 'data')),
} satisfies Record<string, Story>;
