import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import {
  clusterVolumeNames,
  servicesOfVolume,
} from '../../../../../agent/cluster/node/io/volume-queries.ts';
import { DispatcherService } from '../../../../../shared/gen/shoal/v1/dispatcher.ts';
import { IdentityHolder } from '../../../../../shared/pki/identity.ts';
import { createRootCa } from '../../../../../shared/pki/io/x509.ts';
import { handleUnary, RpcServer } from '../../../../../shared/rpc/io/server.ts';
import { issueIdentity } from '../../../../support/identity.ts';

const identity = new IdentityHolder(
  issueIdentity(createRootCa(), 'n'.repeat(25), 'manager', 'c'.repeat(25)),
);

/** Starts a local manager and returns its address. Without `services`, the manager predates the queries. */
async function startManager(t: ExecutionContext, services?: string[]): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-queries-'));
  const server = new RpcServer({ identity });
  const { listVolumeUsers } = DispatcherService;
  if (services !== undefined)
    server.serve({ listVolumeUsers }, { listVolumeUsers: handleUnary(() => ({ services })) });
  const path = join(directory, 'manager.sock');
  await server.listenLocal(path);
  t.teardown(async () => {
    await server.close(0);
    await rm(directory, { recursive: true });
  });
  return `unix://${path}`;
}

test('servicesOfVolume() skips older managers, and fails if there is no other', async (t) => {
  const [older, current] = [await startManager(t), await startManager(t, ['db'])];
  t.like(await servicesOfVolume([older, older, current], identity, 'rows'), { services: ['db'] });
  await t.throwsAsync(servicesOfVolume([older], identity, 'rows'), { message: /before 0\.4\.0/ });
});

test('clusterVolumeNames() finds no cluster volume on older managers', async (t) => {
  t.deepEqual(await clusterVolumeNames([await startManager(t)], identity, ['rows']), []);
});
