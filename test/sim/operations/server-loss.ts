// Tests the answer about the loss of a server by doing it: draws a stack, asks, cuts the power of a node, and compares.

import type { ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { withReplicas } from '../../../shared/model/service/replicas.ts';
import { isRedundant } from '../../../shared/replication/record.ts';
import { askServerLoss } from '../../support/server-loss.ts';
import { Client, STACK } from './client.ts';
import { type Outcome, outcomeOf } from './outcome.ts';
import { FOLLOW } from './scripts/story.ts';
import { stackSpec } from './specs.ts';
import { World } from './world/world.ts';

const GIB = 2 ** 30;
const SETTLE_MS = 90_000;

/** A volume whose name begins with `replicated` is converted after the deployment. */
function drawSpec({ random }: World, key: string): ServiceSpec {
  const replicas = random.pick([1, 1, 1, 2, 3]);
  const local = [`data-${key}`, `data-${key}-{{.Task.Slot}}`, `/srv/${key}`];
  const replicated = replicas === 1 ? [`replicated-${key}`] : [];
  const data = random.pick([[], [], [random.pick(local)], replicated, replicated]);
  const constraints = random.pick([[], [], [], ['node.id!=n0'], ['node.id==n1']]);
  const memoryBytes = random.pick([0, 0, 3, 5]) * GIB;
  const port = { targetPort: 80, publishedPort: 8080, protocol: 'tcp', publishMode: 'host' };
  return stackSpec(key, 'web:1', {
    replicas,
    data,
    labels: FOLLOW,
    ...(random.chance(0.15) && { endpoint: { ports: [port] } }),
    ...(data.length === 0 && random.chance(0.1) && { mode: { $case: 'global', value: {} } }),
    task: {
      placement: { constraints, maxReplicasPerNode: random.pick([0, 0, 1]) },
      restart: { condition: random.chance(0.1) ? 'none' : 'any', delayNs: 500e6 },
      ...(memoryBytes > 0 && { resources: { reservations: { memoryBytes } } }),
    },
  });
}

export async function runLossSeed(seed: number): Promise<Outcome> {
  const world = await World.start({ seed, managers: 3, workers: seed % 2 });
  const { random, journal } = world;
  const client = new Client(world);
  // The answer is about the data that a node has, so its writes need no further check.
  world.ledger.write = () => undefined;
  return await outcomeOf(world, async () => {
    const specs = [...'abcd'].slice(0, random.between(1, 4)).map((key) => drawSpec(world, key));
    for (const { name } of specs) world.usage.bytes.set(name, GIB / 8);
    await startStack(world, client, specs);
    const names = specs.map(({ name }) => name);
    const running = names.filter((name) => client.ready(name).length > 0);
    const [answer] = await askServerLoss(world.store);
    if (answer === undefined) return;
    const host = random.pick(world.hosts);
    const { services = [], data = [] } = answer.servers.find((one) => one.nodeId === host.id) ?? {};
    journal.note('status', JSON.stringify(answer));
    if (answer.servers.length === 0) journal.count(answer.doubts[0] ? 'unknown' : 'survives');

    const mounted = names.flatMap((name) =>
      client
        .ready(name)
        .filter(({ nodeId }) => nodeId === host.id)
        .flatMap(({ spec }) => spec?.container?.mounts ?? [])
        .filter(({ type }) => type === 'bind'),
    );
    const onHost = [...host.disk.volumes.keys(), ...mounted.map(({ source }) => source)];
    for (const name of onHost.filter((one) => /^(data|\/)/.test(one) && !data.includes(one)))
      world.fail('loss', `the loss of ${name} on ${host.id} was not announced`);

    host.die();
    await world.run(SETTLE_MS);
    for (const name of running) {
      const hasStopped = client.ready(name).every(({ nodeId }) => nodeId === host.id);
      if (services.includes(name)) journal.count(hasStopped ? 'right warning' : 'needless warning');
      else if (hasStopped && answer.doubts.length === 0)
        world.fail('loss', `${name} has stopped with ${host.id}, which was not announced`);
    }
  });
}

async function startStack(world: World, client: Client, specs: readonly ServiceSpec[]) {
  const { random, store } = world;
  // The API can refuse a port that another service has.
  for (const spec of specs) await client.create('service', spec).catch(refused(world));
  await world.run(15_000);
  for (const { name, task } of specs) {
    const { source: volume = '' } = task?.container?.mounts[0] ?? {};
    if (client.ready(name).length === 0) continue;
    if (volume.startsWith('replicated')) {
      const volumes = [{ volume, convertTo: 'replicated', labels: { [STACK_LABEL]: STACK } }];
      const record = () => store.byName('volume', volume)?.replication;
      const isDone = () => [record()].some((one) => one !== undefined && isRedundant(one));
      await client
        .replaceVolumes({ id: `conversion${name.at(-1)}`, volumes })
        .then(() => world.until('the conversion', isDone), refused(world));
    } else if (volume.startsWith('data') && client.tasks(name).length === 1 && random.chance(0.3))
      await client.update(name, (live) => withReplicas(live, 0));
  }
  await world.run(15_000);
}

const refused = (world: World) => (error: Error) =>
  world.journal.note('operator', `refused: ${error.message}`);
