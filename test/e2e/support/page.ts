// Runs the commands of a page of the manual on the hosts of a test cluster.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { clientEnvironment } from '../../support/docker-clients.ts';
import type { Host, TestCluster } from './cluster.ts';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));

/** An `sh` block of the page. Its first line names the hosts, or none for the client, and a `text` block directly after it is its output. */
export type Step = Readonly<{
  hostNames: readonly string[];
  script: string;
  shown: string | undefined;
}>;

/** `path` is relative to the root of the project. */
export async function readSteps(path: string): Promise<Step[]> {
  const page = await readFile(join(ROOT, path), 'utf8');
  const blocks = page.matchAll(/^```sh\n(.*?)\n(.*?)\n```\n(?:\n```text\n(.*?)\n```)?/gms);
  return [...blocks].map(([, comment = '', script = '', shown]) => {
    if (comment === '# On your computer') return { hostNames: [], script, shown };
    const hostNames = comment.startsWith('# On ') ? comment.match(/\bh\d\b/g) : null;
    if (hostNames === null) throw new Error(`a block must start with "# On HOST": ${comment}`);
    return { hostNames, script, shown };
  });
}

/** Runs a script in a host's namespaces and returns its output. Throws if any of its commands fails. */
export async function runScript(
  cluster: TestCluster,
  host: Host,
  script: string,
  { directory, env }: Readonly<{ directory: string; env: Readonly<Record<string, string>> }>,
): Promise<string> {
  const client = clientEnvironment('current', join(directory, 'docker'));
  const variables = Object.entries({
    ...env,
    ...client,
    PATH: `${join(ROOT, 'deploy')}:${client.PATH}`,
    DOCKER_HOST: `unix://${host.socket}`,
  }).map(([name, value]) => `${name}=${value}`);
  const shell = ['env', '-i', '-C', directory, ...variables, 'sh', '-ec', `exec 2>&1\n${script}`];
  const { code, stdout, stderr } = await cluster.exec(host, ...shell);
  if (code !== 0) throw new Error(`${script} failed on ${host.name}:\n${stdout}${stderr}`);
  return stdout.trim();
}
