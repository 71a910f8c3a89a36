import { systemClock, systemRandom } from '../../../shared/io/system.ts';
import type { Log } from '../../../shared/log.ts';
import type { IdentitySource } from '../../../shared/pki/identity.ts';
import type { MovedPeers } from '../../../shared/process/manager-start.ts';
import { RaftNode } from '../node/node.ts';
import type { NodeConfig } from '../node/node-start.ts';
import type { Pulse } from '../node/ports.ts';
import type { FromNode, ToNode } from '../node/protocol.ts';
import { openLog } from './open-log.ts';
import { TlsPeerTransport } from './peer-transport.ts';

export type RunOptions = Readonly<{
  directory: string;
  /** The key encryption key, if autolock is enabled. */
  kek: Uint8Array | undefined;
  listen: string;
  advertise: string | undefined;
  movedPeers?: MovedPeers | undefined;
  config: NodeConfig;
  identity: IdentitySource;
  log: Log;
  pulse: Pulse;
}>;
export type RunningNode = Readonly<{ take: (batch: readonly ToNode[]) => void }>;

/** Opens the log and the transport, and starts the node. */
export async function runNode(
  options: RunOptions,
  post: (batch: readonly FromNode[]) => void,
): Promise<RunningNode> {
  const storage = openLog(options.directory, options.kek);
  let transport: TlsPeerTransport | undefined;
  try {
    const { listen, advertise, movedPeers, identity, log, config, pulse } = options;
    transport = new TlsPeerTransport({ listen, advertise, movedPeers, identity, log });
    await transport.listen();
    const node = new RaftNode(config, {
      storage,
      transport,
      clock: systemClock,
      random: systemRandom,
      log,
      defer: (fn) => setImmediate(fn),
      post,
      pulse,
    });
    node.start();
    return { take: (batch) => node.take(batch) };
  } catch (error) {
    storage.close();
    await transport?.close();
    throw error;
  }
}
