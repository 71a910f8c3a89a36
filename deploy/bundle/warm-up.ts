// A worker thread that runs a bundle once for each command line, and posts a code cache with the functions that have run.
import { createRequire } from 'node:module';
import { Script } from 'node:vm';
import { parentPort, workerData } from 'node:worker_threads';

export type WarmUp = Readonly<{
  source: string;
  programUrl: string;
  commandLines: readonly (readonly string[])[];
}>;

const { source, programUrl, commandLines } = workerData as WarmUp;
const script = new Script(source);
process.once('exit', () => parentPort?.postMessage(script.createCachedData()));
for (const args of commandLines) {
  // The program reads its arguments before it first waits.
  process.argv = [process.execPath, programUrl, ...args];
  script.runInThisContext()(createRequire(programUrl), programUrl);
}
