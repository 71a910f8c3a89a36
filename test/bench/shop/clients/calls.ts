// How soon a gRPC channel uses a new task behind an internal route, and what the route adds to a call.
import { join } from 'node:path';
import { until } from '../../../e2e/support/cluster.ts';
import { loadImages } from '../../../examples/shop/deploy.ts';
import { runsOf, type Scenario } from '../scenario.ts';
import { shoal } from '../shop.ts';
import { buildClients, type Docker } from './program.ts';

export const calls: Scenario = {
  supportsSwarm: false,
  async *run(session, options) {
    const { cluster, manager } = session;
    const docker: Docker = (command = '', ...args) => cluster.ok(manager, command, ...args);
    await loadImages(cluster, cluster.hosts, ['node']);
    await buildClients(docker);
    await shoal(session, 'deploy', '-f', join(import.meta.dirname, 'calls.yaml'));
    const channel = await docker('ps --quiet --filter name=calls_channel');
    for (const name of runsOf(['calls'], options)) {
      const figures: Record<string, number> = {};
      for (const target of ['plain', 'routed']) {
        const output = await docker('exec', channel, 'node', '/program.cjs', `time-${target}`);
        const [http, grpc] = output.split(' ').map(Number);
        Object.assign(figures, { [`HTTP ${target}, µs`]: http, [`gRPC ${target}, µs`]: grpc });
      }
      const before = (await docker('logs', channel)).split('\n').length;
      await docker('service scale -d calls_routed=2');
      const line = await until(
        'the new task to get a call',
        async () => (await docker('logs', channel)).split('\n')[before],
      );
      yield { name, figures: { ...figures, 'first call after listening, ms': Number(line) } };
      await docker('service scale calls_routed=1');
    }
  },
};
