import { parentPort, workerData } from 'node:worker_threads';
import { consoleLog } from '../../../shared/io/console-log.ts';
import { IdentityHolder } from '../../../shared/pki/identity.ts';
import { trimWhenIdle } from '../../../shared/process/io/idle-trim.ts';
import type { NodeConfig } from '../node/node-start.ts';
import { buffersOf, type FromNode, type ToNode, toPlain } from '../node/protocol.ts';
import { type RunningNode, runNode } from './run-node.ts';
import { SharedPulse } from './shared-pulse.ts';
import type { ToWorker, WorkerInput } from './start.ts';

/** The Raft worker thread. It runs only the log, core and transport, so that nothing else can delay them. */
const port = parentPort;
if (port === null) throw new Error('this module must run in a worker thread');
const input = workerData as WorkerInput;
const identity = new IdentityHolder(input.identity);
const early: (readonly ToNode[])[] = [];
const config = Promise.withResolvers<NodeConfig>();
let node: RunningNode | undefined;

const post = (batch: readonly FromNode[]) => port.postMessage(batch, buffersOf(batch));

port.on('message', (message: ToWorker) => {
  if (message.kind === 'config') config.resolve(message.config);
  else if (message.kind === 'identity') identity.replace(message.identity);
  else if (node === undefined) early.push(message.batch);
  else node.take(message.batch);
});

async function start(): Promise<void> {
  node = await runNode(
    {
      directory: input.folder,
      kek: input.kek,
      listen: input.listen,
      advertise: input.advertise,
      movedPeers: input.movedPeers,
      config: await config.promise,
      identity,
      log: consoleLog(input.logLevel, { part: 'raft' }),
      pulse: new SharedPulse(input.pulse),
    },
    (batch) => {
      post(batch);
      // Closing the port lets the thread exit.
      if (batch.some(({ kind }) => kind === 'closed' || kind === 'fatal')) port?.close();
    },
  );
  for (const batch of early) node.take(batch);
  trimWhenIdle();
}

start().catch((error) => {
  post([{ kind: 'fatal', error: toPlain(error) }]);
  port.close();
});
