import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { managerLink } from '../../../../../agent/cluster/session/io/manager-link.ts';
import { ShoalError } from '../../../../../shared/errors.ts';
import {
  type AgentMessage,
  AttachNetworkRequest,
  AttachNetworkResponse,
  DispatcherService,
  ManagerMessage,
  type OwnItem,
} from '../../../../../shared/gen/shoal/v1/dispatcher.ts';
import { IdentityHolder } from '../../../../../shared/pki/identity.ts';
import { createRootCa } from '../../../../../shared/pki/io/x509.ts';
import {
  handleBidi,
  handleServerStream,
  handleUnary,
  RpcServer,
} from '../../../../../shared/rpc/io/server.ts';
import { issueIdentity } from '../../../../support/identity.ts';

/** Starts a local manager that acknowledges each heartbeat. */
async function start(t: ExecutionContext) {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-session-'));
  const identity = new IdentityHolder(
    issueIdentity(createRootCa(), 'n'.repeat(25), 'manager', 'c'.repeat(25)),
  );
  const server = new RpcServer({ identity });
  server.serve(DispatcherService, {
    session: handleBidi(async function* (requests: AsyncIterable<AgentMessage>) {
      for await (const { message } of requests) {
        const sequence = message?.$case === 'heartbeat' ? message.value.appliedRevision : 0;
        yield ManagerMessage.create({ message: { $case: 'ack', value: { sequence } } });
      }
    }),
    checkInbound: handleUnary(() => ({ reachable: true })),
    getDriverSecret: handleUnary(() => ({ value: Buffer.alloc(0), doNotReuse: false })),
    locateImage: handleUnary(() => ({ holders: [], managers: [], puller: '', downHolders: [] })),
    listStandbyImages: handleUnary(() => ({ images: [] })),
    publishLogs: handleBidi(async function* () {
      yield {};
    }),
    attachNetwork: handleUnary(async ({ containerName }) => {
      if (containerName === 'lost') throw new ShoalError('not-found', 'network gone not found');
      return AttachNetworkResponse.fromPartial({ addresses: ['10.0.1.2/24'] });
    }),
    detachNetwork: handleUnary(async () => ({})),
    proposeReplication: handleUnary(() => ({ accepted: false, reason: '' })),
    reportVolume: handleUnary(() => ({})),
    checkIn: handleUnary(() => ({ highest: 0, hasLeader: true, callerAddress: '' })),
    readOwnItems: handleServerStream(async function* (): AsyncGenerator<OwnItem> {
      yield { kind: undefined };
    }),
    reportCopiedDisk: handleUnary(() => ({ mayRejoin: false })),
    renewVolumeLeases: handleUnary(() => ({ leases: [] })),
    listVolumeUsers: handleUnary(() => ({ services: [] })),
    matchVolumeNames: handleUnary(() => ({ names: [] })),
  });
  const path = join(folder, 'manager.sock');
  await server.listenLocal(path);
  const link = managerLink(identity);
  t.teardown(async () => {
    link.close();
    await server.close(0);
    await rm(folder, { recursive: true });
  });
  const beat = async () => {
    const stream = link.open(`unix://${path}`);
    try {
      const answers = stream.messages[Symbol.asyncIterator]();
      const value = { appliedRevision: 7 };
      await stream.send({ message: { $case: 'heartbeat', value } });
      return (await answers.next()).value;
    } finally {
      stream.cancel();
    }
  };
  return { path, beat, link };
}

const ACK = { message: { $case: 'ack', value: { sequence: 7 } } };

test("a session with this host's manager carries messages both ways", async (t) => {
  const { beat } = await start(t);
  t.like(await beat(), ACK);
});

test('network requests are separate calls on the link, and their errors keep their code', async (t) => {
  const { path, link } = await start(t);
  const target = `unix://${path}`;
  const request = (containerName: string) => AttachNetworkRequest.fromPartial({ containerName });
  t.deepEqual((await link.attachNetwork(target, request('web'))).addresses, ['10.0.1.2/24']);
  await link.detachNetwork(target, { ids: ['x'] });
  const refusal = { code: 'not-found', message: 'network gone not found' };
  await t.throwsAsync(link.attachNetwork(target, request('lost')), refusal);
});
