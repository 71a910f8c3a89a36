// The steps of the scenario, in order. Each step returns a summary of what it has verified.
import assert from 'node:assert/strict';
import { copyFile, mkdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ADD, COMPOSE, DEPLOY, INIT, STATUS } from '../../support/readme.ts';
import {
  addressOf,
  nodes,
  on,
  run,
  type Server,
  servers,
  slowHeartbeats,
  waitFor,
} from '../servers.ts';
import { fillMirror } from './npm-mirror.ts';

type Scenario = Readonly<{
  /** The directory of servers.sh, which lasts as long as the servers. */
  directory: string;
  hasSlowHeartbeats: boolean;
}>;

export const SERVERS: readonly Server[] = ['s1', 's2', 's3'];

const REGISTRY = 'http://203.0.113.100:4873/';
const HOST = 'shop.example.com';
const PAGE = 'built from the project';
const DOCKERFILE = `FROM scratch
COPY busybox index.html /www/
CMD ["/www/busybox", "httpd", "-f", "-p", "8080", "-h", "/www"]
`;
const BUILD_TOOLS = ['gcc', 'libc6-dev', 'nodejs', 'npm'];
const DEPENDENCIES = ['containerd', 'crun', 'haproxy', 'nftables', 'wireguard-tools'];

/** Runs a line of the README in the project's directory. */
const runLine = (directory: string, line: string) =>
  servers('client', 'env', '-C', join(directory, 'shop'), 'sh', '-c', line);

export const STEPS: Readonly<Record<string, (scenario: Scenario) => Promise<string>>> = {
  async empty() {
    for (const server of SERVERS) {
      assert.deepEqual(await installed(server, ['shoal', ...DEPENDENCIES, ...BUILD_TOOLS]), []);
      await on(server, '[ ! -e /etc/resolv.conf ]');
    }
    assert.match(await servers('client', 'ip', 'route'), /^203\.0\.113\.0\/24 [^\n]*$/);
    const system = await on('s1', '. /etc/os-release; echo "$PRETTY_NAME, Linux $(uname -r)"');
    return `${system}, without Node, a compiler, a resolver or a route to other networks`;
  },

  async services({ directory }) {
    await run('bash', 'test/support/pebble.sh');
    await fillMirror(join(directory, 'npm'));
    const program = [process.execPath, join(import.meta.dirname, 'services.ts')];
    const detach = `setsid "$@" >"$0/services.log" 2>&1 &`;
    await servers('client', 'sh', '-c', detach, directory, ...program, directory, REGISTRY);
    for (const server of SERVERS) await on(server, `echo registry=${REGISTRY} >/root/.npmrc`);
    const acme = await waitFor('the ACME server', () => acmeDirectory(directory));
    return `an npm mirror at ${REGISTRY}, and an ACME server at ${acme}`;
  },

  async client({ directory }) {
    const [client, project] = [join(directory, 'client'), join(directory, 'shop')];
    await run(process.execPath, 'deploy/client/build.ts', client);
    const programs = { shoal: join(client, 'deploy/shoal'), node: process.execPath };
    for (const [name, target] of Object.entries(programs)) {
      await rm(join(directory, 'bin', name), { force: true });
      await symlink(target, join(directory, 'bin', name));
    }
    await mkdir(project, { recursive: true });
    await copyFile(await run('sh', '-c', 'command -v busybox'), join(project, 'busybox'));
    const files = { 'compose.yaml': COMPOSE, Dockerfile: DOCKERFILE, 'index.html': PAGE };
    for (const [name, text] of Object.entries(files)) await writeFile(join(project, name), text);
    return `the client package of ${await runLine(directory, 'shoal --version')}, and the project`;
  },

  async init({ directory }) {
    const acme = `--acme-directory ${await acmeDirectory(directory)} --acme-ca-root ../acme.pem`;
    await runLine(directory, `${INIT} ${acme}`);
    assert.deepEqual(await installed('s1', ['shoal', ...BUILD_TOOLS]), ['shoal']);
    await on('s1', '[ ! -e /var/cache/shoal-setup ] && [ -z "$(dpkg --audit)" ]');
    return 's1 built and installed the package, and has no build tools left';
  },

  async add({ directory, hasSlowHeartbeats }) {
    if (hasSlowHeartbeats) await waitFor('a longer heartbeat period', slowHeartbeats);
    assert.doesNotMatch(await runLine(directory, ADD), /building the package/);
    await waitFor('three reachable managers', async () => {
      const managers = (await nodes()).filter(
        ({ Status, ManagerStatus }) =>
          Status.State === 'ready' && ManagerStatus?.Reachability === 'reachable',
      );
      return managers.length === SERVERS.length;
    });
    return 'three managers, with the package that s1 built';
  },

  async deploy({ directory }) {
    await runLine(directory, DEPLOY);
    return 'built the image in the cluster, and deployed the stack';
  },

  async https({ directory }) {
    const flags = ['-q', '-fsS', '-m120', '--noproxy', '*', '--cacert', `${directory}/issuer.pem`];
    for (const server of SERVERS) {
      const target = ['--resolve', `${HOST}:443:${addressOf(server)}`, `https://${HOST}/`];
      const get = () => servers('client', 'curl', ...flags, ...target);
      assert.equal(await waitFor(`the site on ${server}`, get), PAGE);
    }
    return "every server serves the site with the ACME server's certificate";
  },

  async status({ directory }) {
    // Exit code 3 reports warnings, which the late heartbeats of an emulated server can cause.
    const line = `${STATUS} || [ $? = 3 ]`;
    const output = await waitFor('a status without critical problems', () =>
      runLine(directory, line),
    );
    assert.ok(output.includes(`https://${HOST}`), output);
    return `shows the site's URL:\n${output}`;
  },
};

const acmeDirectory = (directory: string) => readFile(join(directory, 'acme-directory'), 'utf8');

/** Returns those of `packages` that are installed on a server. */
async function installed(server: Server, packages: readonly string[]): Promise<string[]> {
  const query = `dpkg-query -W -f '\${Package} \${db:Status-Status}\\n'`;
  const lines = (await on(server, query)).split('\n');
  return packages.filter((name) => lines.includes(`${name} installed`));
}
