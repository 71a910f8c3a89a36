import { mkdtemp, rm } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Server, ServerCredentials, type sendUnaryData } from '@grpc/grpc-js';
import test from 'ava';
import { managerCalls } from '../../../../../../agent/cluster/volumes/replicated/io/managers.ts';
import { DispatcherService } from '../../../../../../shared/gen/shoal/v1/dispatcher.ts';
import {
  ReplicationProposal,
  ReplicationVerdict,
} from '../../../../../../shared/gen/shoal/v1/replication.ts';
import type { IdentitySource } from '../../../../../../shared/pki/identity.ts';
import { partialFake } from '../../../../../support/partial-fake.ts';

test('a call that fails does not cancel another that waits for the same connection', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-calls-'));
  const [real, slow] = [join(directory, 'real'), join(directory, 'slow')];
  const verdict = ReplicationVerdict.fromPartial({});
  const server = new Server();
  server.addService(DispatcherService, {
    proposeReplication: (_: unknown, done: sendUnaryData<unknown>) => done(null, verdict),
  });
  await promisify(server.bindAsync).call(
    server,
    `unix:${real}`,
    ServerCredentials.createInsecure(),
  );
  const accepted = Promise.withResolvers<Socket>();
  const relay = createServer(accepted.resolve).listen(slow);
  const calls = managerCalls(partialFake<IdentitySource>({}), () => [`unix:${slow}`]);
  t.teardown(async () => {
    calls.close();
    relay.close();
    server.forceShutdown();
    await rm(directory, { recursive: true, force: true });
  });

  const stop = new AbortController();
  const listing = calls.standbyImages(stop.signal);
  const proposal = calls.propose(ReplicationProposal.fromPartial({}), new AbortController().signal);
  const socket = await accepted.promise;
  stop.abort();
  await t.throwsAsync(listing);
  const upstream = connect(real).on('error', () => socket.destroy());
  socket
    .on('error', () => upstream.destroy())
    .pipe(upstream)
    .pipe(socket);
  t.deepEqual(await proposal, verdict);
});
