import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { servicesOfVolume } from '../../../../../agent/cluster/node/io/volume-queries.ts';
import { DispatcherService } from '../../../../../shared/gen/shoal/v1/dispatcher.ts';
import { IdentityHolder } from '../../../../../shared/pki/identity.ts';
import { createRootCa } from '../../../../../shared/pki/io/x509.ts';
import { handleUnary, RpcServer } from '../../../../../shared/rpc/io/server.ts';
import { issueIdentity } from '../../../../support/identity.ts';

const identity = new IdentityHolder(
  issueIdentity(createRootCa(), 'n'.repeat(25), 'manager', 'c'.repeat(25)),
);

/** Starts a local manager and returns its address. */
async function startManager(t: ExecutionContext, services: string[]): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-queries-'));
  const server = new RpcServer({ identity });
  const { listVolumeUsers } = DispatcherService;
  server.serve({ listVolumeUsers }, { listVolumeUsers: handleUnary(() => ({ services })) });
  const path = join(directory, 'manager.sock');
  await server.listenLocal(path);
  t.teardown(async () => {
    await server.close(0);
    await rm(directory, { recursive: true });
  });
  return `unix://${path}`;
}

test('servicesOfVolume() skips a manager that is down, and fails if there is no other', async (t) => {
  const manager = await startManager(t, ['db']);
  const down = `${manager}.missing`;
  t.like(await servicesOfVolume([down, manager], identity, 'rows'), { services: ['db'] });
  await t.throwsAsync(servicesOfVolume([down], identity, 'rows'), { code: 'unavailable' });
});
