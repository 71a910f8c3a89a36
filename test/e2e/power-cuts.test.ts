// Power cuts that lose the page cache. `npm run power-cuts` has one cut for each kind of write.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { cutAfter } from '../power-cuts/cuts.ts';
import { PowerCutHost } from '../power-cuts/host.ts';
import { IMAGE } from './support/cluster.ts';

const host = new PowerCutHost('e2e-pow');
test.before(() => host.up());
test.after.always(() => host.down());

const CUTS = [
  ['load', 'run-rm', 'volume-create'],
  ['cp-running', 'network-create', 'create'],
  ['buildx', 'run-restart'],
  ['swarm-init', 'service-create', 'task-start'],
];

for (const [seed, kinds] of CUTS.entries()) {
  test.serial(`a power cut loses nothing after ${kinds.join(', ')}`, async (t) => {
    t.deepEqual(await cutAfter(host, kinds, seed), []);
  });
}

test.serial(
  'with damaged state files, containers run and the node can leave its swarm',
  async (t) => {
    await host.cutPower();
    for (const name of ['node.json', 'networks.json'])
      writeFileSync(join(host.stateDirectory, name), '');
    await host.boot();
    t.regex(
      await host.docker('info -f', '{{.Swarm.LocalNodeState}} {{.Swarm.Error}}'),
      /^error \S+\/node\.json is damaged/,
    );
    t.regex(await host.docker('info -f {{.Warnings}}'), /networks\.json is damaged/);
    for (const command of ['node ls', 'swarm init', 'swarm leave']) {
      await t.throwsAsync(host.docker(command), {
        message: /node\.json is damaged.*node leave --force/,
      });
    }
    t.is(await host.docker(`run --rm ${IMAGE} echo works`), 'works');
    await host.docker('swarm leave --force');
    t.is(await host.swarmState(), 'inactive');
  },
);
