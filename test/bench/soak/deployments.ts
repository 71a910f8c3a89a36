// Stack deployments. No name is used twice, because a leak is often an entry that outlives the object of its key.
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { IMAGE, type TestCluster } from '../../e2e/support/cluster.ts';

/** The deployments take turns among these concurrent users. The last one creates and removes a new stack each time. */
const PROJECTS = ['shop', 'blog', 'wiki', 'chat', 'preview'];

/** Returns a Compose file in which the config, the secret, a host name and one service depend on `number`. */
const composeFile = (stack: string, number: number): string => `services:
  web:
    image: ${IMAGE}
    configs: [page]
    secrets: [key]
    x-http: {host: [${stack}.example.test, v${number}.example.test], port: 80}
    deploy: {update_config: {monitor: 100ms}}
  helper-${number}:
    image: ${IMAGE}
    command: [sh, -c, "echo started; exec httpd -f"]
    stop_signal: SIGKILL
    ports: ["${10_000 + (number % 20_000)}:80"]
    deploy: {update_config: {monitor: 100ms}}
configs:
  page: {content: "release ${number}"}
secrets:
  key: {file: ./key}
`;

/** Deploys stacks with the `shoal` CLI, alternately through each host. */
export class Deployments {
  count = 0;

  readonly #cluster: TestCluster;
  readonly #directory: string;
  readonly #signal: AbortSignal;

  constructor(cluster: TestCluster, directory: string, signal: AbortSignal) {
    this.#cluster = cluster;
    this.#directory = directory;
    this.#signal = signal;
  }

  async runUntil(target: number): Promise<void> {
    const numbers = Array.from({ length: target - this.count }, (_, i) => this.count + 1 + i);
    const deployAll = async (project: string, index: number) => {
      for (const number of numbers.filter((each) => each % PROJECTS.length === index)) {
        const isTemporary = project === PROJECTS.at(-1);
        const stack = isTemporary ? `${project}-${number}` : project;
        await this.#deploy(join(this.#directory, project), stack, number);
        if (!isTemporary) continue;
        await this.#shoal(number, 'service', 'logs', `${stack}_helper-${number}`);
        await this.#shoal(number, 'stack', 'rm', stack);
      }
    };
    await Promise.all(PROJECTS.map(deployAll));
  }

  async #deploy(project: string, stack: string, number: number): Promise<void> {
    const file = join(project, 'compose.yaml');
    await mkdir(project, { recursive: true });
    await writeFile(file, composeFile(stack, number));
    await writeFile(join(project, 'key'), `key ${number}`);
    await this.#shoal(
      number,
      'stack',
      'deploy',
      '--prune',
      '--resolve-image',
      'never',
      '-c',
      file,
      stack,
    );
    this.count++;
  }

  #shoal(number: number, ...args: string[]): Promise<string> {
    this.#signal.throwIfAborted();
    const cluster = this.#cluster;
    return cluster.shoal(cluster.host(1 + (number % cluster.hosts.length)), ...args);
  }
}
