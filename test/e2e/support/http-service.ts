import { join, resolve } from 'node:path';
import { type Host, IMAGE, type TestCluster } from './cluster.ts';
import { nodeMounts } from './machine-mounts.ts';

const ROOT = resolve(import.meta.dirname, '../../..');

/** The body of a response from `http-app.ts`. */
export type AppAnswer = Readonly<{
  task: string;
  version: string;
  client: string;
  listeningAtMs: number;
}>;

/** Creates a service that runs `http-app.ts` and has a route for `hostName`. */
export function createApp(
  cluster: TestCluster,
  manager: Host,
  name: string,
  hostName: string,
  flags = '',
): Promise<string> {
  const route = `--label shoal.http.host=${hostName} --label shoal.http.port=8080`;
  const mounts = nodeMounts(ROOT);
  const command = [process.execPath, join(import.meta.dirname, 'http-app.ts')];
  return cluster.ok(
    manager,
    `service create -d --name ${name} ${route} ${mounts} ${flags}`,
    IMAGE,
    ...command,
  );
}
