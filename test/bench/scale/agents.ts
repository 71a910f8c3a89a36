// Runs many agents in one process for cluster.ts. They join by token and open real sessions over gRPC with mutual TLS,
// but run no containers. The process answers each message from its parent with its counters.
import { enroll } from '../../../agent/cluster/node/io/enroll.ts';
import { managerLink } from '../../../agent/cluster/session/io/manager-link.ts';
import type { ManagerLink, SessionStream } from '../../../agent/cluster/session/link.ts';
import { type ManagerAddress, ManagerDirectory } from '../../../agent/cluster/session/managers.ts';
import { AgentSession } from '../../../agent/cluster/session/session.ts';
import { Limiter } from '../../../shared/async/limiter.ts';
import {
  type AgentMessage,
  DispatcherService,
  type ManagerMessage,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { systemClock, systemRandom } from '../../../shared/io/system.ts';
import { silentLog } from '../../../shared/log.ts';
import { IdentityHolder } from '../../../shared/pki/identity.ts';
import { tlsFacts } from '../../../shared/pki/io/trust.ts';
import { createIdentity, createKeyAndCsr, signCsr } from '../../../shared/pki/io/x509.ts';
import {
  type BidiCall,
  bidiStream,
  clusterCredentials,
  openChannel,
} from '../../../shared/rpc/io/client.ts';
import { decodeOwn, describeHost, seededId, statusesFor } from './simulated-host.ts';

/**
 * A request to start `count` agents, `atOnce` at a time. Patient agents never abandon a silent manager. With `root`,
 * the nodes already exist in the cluster, and the agents sign their own certificates.
 */
export type Join = Readonly<{
  manager: string;
  token: string;
  from: number;
  count: number;
  atOnce: number;
  isPatient: boolean;
  root?: Root | undefined;
}>;

type Root = Readonly<{
  clusterId: string;
  caCertificatePem: string;
  caKeyPem: string;
  managers: readonly ManagerAddress[];
}>;

const tally = {
  connected: 0,
  lost: 0,
  lists: 0,
  running: 0,
  bytes: 0,
  items: 0,
  messages: 0,
  acks: 0,
};
export type Tally = typeof tally;

const JOIN_TRIES = 6;
const running = new Set<string>();
const opening = new Limiter(24);

Object.assign(DispatcherService.session, {
  responseDeserialize: (bytes: Buffer) => decodeOwn(bytes, tally),
});

/**
 * Returns a link for an overloaded machine. It sends no pings, never closes a stream, and opens only a few streams
 * at a time.
 */
function patientLink(identity: IdentityHolder): ManagerLink {
  const credentials = clusterCredentials(identity);
  const options = { 'grpc.use_local_subchannel_pool': 1, 'grpc.keepalive_time_ms': 3_600_000 };
  const open = (target: string): SessionStream => {
    const channel = openChannel(target, credentials, options);
    const call = Promise.withResolvers<BidiCall<AgentMessage, ManagerMessage>>();
    const served = Promise.withResolvers<void>();
    void opening.run(() => {
      call.resolve(bidiStream(channel, DispatcherService.session));
      return served.promise;
    });
    async function* messages() {
      try {
        for await (const each of (await call.promise).responses) {
          if (each.message?.$case === 'assignments') served.resolve();
          yield each;
        }
      } finally {
        served.resolve();
        channel.close();
      }
    }
    const send = async (message: AgentMessage) => (await call.promise).send(message);
    return { send, messages: messages(), cancel: () => undefined };
  };
  return { ...managerLink(identity), open };
}

function seeded(index: number, { managers, ...root }: Root) {
  const nodeId = seededId(index);
  const { csrPem, keyPem } = createKeyAndCsr();
  const signed = signCsr({ ...root, csrPem, nodeId, role: 'worker', validityMs: 86_400_000 });
  return { nodeId, managers, identity: createIdentity(signed, keyPem, root.caCertificatePem) };
}

/** Starts an agent, and resolves when it has received its first assignments. */
async function agent(index: number, { manager, token, isPatient, root }: Join): Promise<void> {
  const joined = root
    ? seeded(index, root)
    : await enroll([manager], token, 0, AbortSignal.timeout(120_000));
  const description = { ...describeHost(index), tls: tlsFacts(joined.identity) };
  const served = Promise.withResolvers<void>();
  const identity = new IdentityHolder(joined.identity);
  const session: AgentSession = new AgentSession({
    link: isPatient ? patientLink(identity) : managerLink(identity),
    managers: new ManagerDirectory(joined.nodeId, joined.managers, systemRandom),
    handler: {
      assignments(change) {
        for (const status of statusesFor(change, running)) session.report(status);
        session.applied(change.revision);
        if (change.complete) tally.lists += 1;
        served.resolve();
      },
      update: () => undefined,
      logs: () => undefined,
      seen() {
        tally.acks += 1;
      },
      connected(isConnected) {
        tally.connected += isConnected ? 1 : -1;
        if (!isConnected) tally.lost += 1;
      },
    },
    clock: systemClock,
    random: systemRandom,
    log: silentLog,
    description,
    address: description.dataPathAddress,
    load: () => ({ cpu: 0.1, memory: 0.1 }),
  });
  session.start();
  await served.promise;
}

function joinAll(join: Join): void {
  let next = join.from;
  const oneAfterTheOther = async () => {
    while (next < join.from + join.count) {
      const index = next++;
      for (let tries = 1; ; tries++) {
        try {
          await agent(index, join);
          break;
        } catch (error) {
          if (tries === JOIN_TRIES) throw error;
          console.error(`agent ${index}: ${error}`);
        }
      }
    }
  };
  for (let i = 0; i < join.atOnce; i++) void oneAfterTheOther();
}

process.on('message', (message: { join?: Join }) => {
  if (message.join !== undefined) joinAll(message.join);
  process.send?.({ ...tally, running: running.size });
});
process.on('disconnect', () => process.exit(0));
