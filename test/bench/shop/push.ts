// The time from a push to the shop's repository until visitors get the change.
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import type { GitSourceJson, HostKeyJson } from '../../../shared/docker/api/git.ts';
import { Repository } from '../../e2e/support/git-site.ts';
import { EXAMPLE, loadImages, SHOP_HOST, SHOP_IMAGES } from '../../examples/shop/deploy.ts';
import { type Sshd, SshFixture } from '../../support/sshd.ts';
import { poll, type Session } from '../compare/session.ts';
import type { Result, Scenario } from './scenario.ts';
import { shoal } from './shop.ts';

const PAGE = 'web/public/index.html';
/** The pushes are spread over this period after a deployment, so that they hit all phases of the polling. */
const SPREAD_MS = 30_000;
const RUNS = 9;

export const push: Scenario = {
  supportsSwarm: false,
  async *run(session, { runs = RUNS }) {
    const directory = mkdtempSync(join(tmpdir(), 'shoal-push-'));
    const ssh = await SshFixture.create();
    try {
      const repository = await Repository.create(directory, 'shop');
      cpSync(EXAMPLE, repository.clone, { recursive: true });
      await repository.push('Open the shop', {});
      await follow(session, repository, ssh);
      for (let run = 0; run < runs; run++) {
        await sleep(((run + 0.5) / runs) * SPREAD_MS);
        yield await measure(session, repository);
      }
    } finally {
      await ssh.close();
      rmSync(directory, { recursive: true });
    }
  },
};

/** Any manager can run Git, so each one has an SSH server with the repository on its loopback address. */
async function follow(session: Session, { bare }: Repository, ssh: SshFixture): Promise<void> {
  const { cluster, manager } = session;
  await loadImages(cluster, cluster.hosts, SHOP_IMAGES);
  const servers: Sshd[] = [];
  for (const host of cluster.hosts)
    servers.push(await ssh.serveHost(cluster, host, { checkout: false }));
  const URL = `root@127.0.0.1:${bare}`;
  const { body } = await cluster.api(manager, 'POST', '/git/host-key', { URL });
  await shoal(session, 'env', 'set', '--stack', 'shop', `SHOP_HOST=${SHOP_HOST}`);
  // The base images are only loaded on the hosts, so the builds need the hosts permission.
  const settings = { URL, Branch: 'main', HostKey: (body as HostKeyJson).Key, UseHosts: true };
  await cluster.api(manager, 'POST', '/stacks/shop/git', settings);
  const { PublicKey } = await sourceOf(session);
  for (const server of servers)
    await server.shell(`echo '${PublicKey}' >/run/test-server/authorized_keys`);
  await shoal(session, 'git', 'sync', '--stack', 'shop');
}

async function measure(session: Session, repository: Repository): Promise<Result> {
  const mark = session.newName();
  const page = readFileSync(join(repository.clone, PAGE), 'utf8');
  const hash = await repository.push(`Add ${mark}`, { [PAGE]: `${page}<!-- ${mark} -->\n` });
  const pushedMs = performance.now();
  const secondsUntil = async (subject: string, isDone: () => Promise<boolean>) => {
    await poll(subject, isDone);
    return (performance.now() - pushedMs) / 1_000;
  };
  const commit = async () => {
    const { Commit } = await sourceOf(session);
    if (!Commit?.Hash.startsWith(hash)) return undefined;
    if (Commit.State !== 'failed' && Commit.State !== 'waiting') return Commit;
    throw new Error(`the commit is ${Commit.State}: ${Commit.Message}${Commit.Plan.join('\n')}`);
  };
  const figures = {
    'noticed, s': await secondsUntil('the poll', async () => (await commit()) !== undefined),
    'built, s': await secondsUntil('the release', async () => Boolean((await commit())?.Release)),
    'live, s': await secondsUntil('the page', async () => (await home(session)).includes(mark)),
    'deployed, s': await secondsUntil(
      'the end',
      async () => (await commit())?.State === 'deployed',
    ),
  };
  return { name: 'page', figures };
}

async function sourceOf({ cluster, manager }: Session): Promise<GitSourceJson> {
  return (await cluster.api(manager, 'GET', '/stacks/shop/git')).body as GitSourceJson;
}

function home({ manager }: Session): Promise<string> {
  const target = { host: manager.address, servername: SHOP_HOST, headers: { host: SHOP_HOST } };
  return new Promise((resolve, reject) => {
    request({ ...target, rejectUnauthorized: false, agent: false }, (response) =>
      resolve(text(response)),
    )
      .on('error', reject)
      .end();
  });
}
