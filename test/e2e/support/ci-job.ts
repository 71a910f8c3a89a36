import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { load } from 'js-yaml';
import { CLI } from '../../support/cli.ts';
import { clientEnvironment } from '../../support/docker-clients.ts';
import type { Host, Output } from './cluster.ts';

const GUIDE = readFileSync(new URL('../../../docs/guides/ci.md', import.meta.url), 'utf8');
const GUIDE_ADDRESS = 'https://203.0.113.1:2378';

type Variables = Readonly<Record<string, string>>;
type Step = Readonly<{ command: string; env: Variables }>;

/** Returns the code blocks of the CI guide that have this language. */
export function guideBlocks(language: string): string[] {
  return [...GUIDE.matchAll(/^```(\w+)\n(.*?)^```/gms)].flatMap(([, found, text = '']) =>
    found === language ? [text] : [],
  );
}

/** Returns the `shoal` commands of the guide's workflows, with the variables that each CI system would set. */
export function guideSteps(token: string): Record<'github' | 'gitlab', Step[]> {
  const [github, gitlab] = guideBlocks('yaml').map((text) =>
    load(text.replace(/\$\{\{ secrets\.SHOAL_TOKEN }}/, token)),
  ) as [{ jobs: { deploy: { steps: unknown } } }, { deploy: unknown }];
  const ofShoal = (steps: Step[]) => steps.filter(({ command }) => command.startsWith('shoal '));
  const { script, variables } = gitlab.deploy as { script: string[]; variables: Variables };
  const steps = github.jobs.deploy.steps as { run?: string; env?: Variables }[];
  return {
    github: ofShoal(steps.map(({ run = '', env = {} }) => ({ command: run, env }))),
    gitlab: ofShoal(
      script.map((command) => ({ command, env: { ...variables, SHOAL_TOKEN: token } })),
    ),
  };
}

/** A CI runner with an empty home directory. It reaches a manager through a proxy that counts the bytes that it sends. */
export async function openRunner(manager: Host, directory: string) {
  let sentBytes = 0;
  const proxy = createServer({ allowHalfOpen: true }, (client) => {
    const server = connect({ host: manager.address, port: 2378, allowHalfOpen: true });
    pipeline(client, server, client, () => undefined);
    client.on('data', ({ length }) => {
      sentBytes += length;
    });
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const address = `https://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const own = (text: string) => text.replace(GUIDE_ADDRESS, address);
  const base = { HOME: directory, ...clientEnvironment('current', `${directory}/.docker`) };
  const run = ({ command, env }: Step, input = '') =>
    new Promise<Output & { sentBytes: number }>((resolve) => {
      const before = sentBytes;
      const variables = Object.fromEntries(
        Object.entries(env).map(([key, value]) => [key, own(value)]),
      );
      const options = {
        cwd: `${directory}/project`,
        env: { ...base, ...variables },
        timeout: 600_000,
      };
      const args = [CLI, ...own(command).split(' ').slice(1)];
      execFile(process.execPath, args, options, (error, stdout, stderr) =>
        resolve({ code: error === null ? 0 : 1, stdout, stderr, sentBytes: sentBytes - before }),
      ).stdin?.end(input);
    });
  return {
    run,
    shoal: (token: string, command: string, env: Variables = {}, input = '') =>
      run(
        { command: `shoal --host ${address} ${command}`, env: { SHOAL_TOKEN: token, ...env } },
        input,
      ),
    close: () => void proxy.close(),
  };
}
