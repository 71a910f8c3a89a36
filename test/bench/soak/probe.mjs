// Preloaded into shoald, the manager and its Raft thread. Each thread listens on a socket in $SOAK_PROBES, and answers a
// connection with its memory after a full collection. If the client sends a path, it first writes a heap snapshot there.
import { rmSync } from 'node:fs';
import { Session } from 'node:inspector/promises';
import { createServer } from 'node:net';
import { hostname } from 'node:os';
import { text } from 'node:stream/consumers';
import { getHeapCodeStatistics, writeHeapSnapshot } from 'node:v8';
import { isMainThread, threadName } from 'node:worker_threads';

function threadKind() {
  if (!isMainThread) return threadName === 'raft' ? 'raft' : undefined;
  const program = /(agent|manager)\/main\.js$/.exec(process.argv[1] ?? '')?.[1];
  return program === 'agent' ? 'shoald' : program;
}

async function measure(snapshotPath) {
  const session = new Session();
  session.connect();
  // The second collection frees the objects that the finalizers of the first have released.
  await session.post('HeapProfiler.collectGarbage');
  await session.post('HeapProfiler.collectGarbage');
  session.disconnect();
  const { heapUsed, external } = process.memoryUsage();
  // V8 keeps compiling functions for hours, as they become hot. The resident memory includes that code.
  const code = getHeapCodeStatistics();
  const codeBytes = code.code_and_metadata_size + code.bytecode_and_metadata_size;
  if (snapshotPath !== '') writeHeapSnapshot(snapshotPath);
  return { heapBytes: heapUsed - codeBytes, externalBytes: external };
}

const kind = threadKind();
if (kind !== undefined) {
  const path = `${process.env.SOAK_PROBES}/${hostname()}-${kind}.sock`;
  rmSync(path, { force: true });
  createServer({ allowHalfOpen: true }, (socket) => {
    // A cancelled benchmark closes its connection, which must not terminate the daemon.
    socket.on('error', () => socket.destroy());
    text(socket.iterator({ destroyOnReturn: false }))
      .then(measure)
      .then(
        (memory) => socket.end(JSON.stringify(memory)),
        () => socket.destroy(),
      );
  })
    .listen(path)
    .unref();
}
