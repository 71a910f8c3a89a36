// Installs the client with npm on Windows Node under Wine, and uses it against a real host.
import { once } from 'node:events';
import { createServer as createHttpServer, type IncomingHttpHeaders } from 'node:http';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { pipeline } from 'node:stream';
import test from 'ava';
import { IMAGE, TestCluster } from '../e2e/support/cluster.ts';
import { CLIENT } from './files.ts';
import { type RunOptions, Wine } from './wine.ts';

const APP = 'C:\\My Projects\\shop';
const NPM = ['node', 'C:\\nodejs\\node_modules\\npm\\bin\\npm-cli.js'];
const crlf = (text: string) => text.replaceAll('\n', '\r\n');

const PROJECT = {
  'compose.yaml': crlf(`services:
  web:
    build: {context: .\\web, dockerfile: docker\\Dockerfile}
    command: [sleep, '100000']
    init: true
    env_file: [env\\web.env, ~/home.env]
    environment: {COLOR: '\${COLOR}'}
    configs: [{source: page, target: /page}]
    volumes:
      - .\\conf:/conf:ro
      - '${APP}\\absolute.txt:/absolute.txt:ro'
      - ./data:/data
configs:
  page: {file: .\\conf\\nested\\page.txt}
`),
  'more.yaml': crlf('services:\n  web:\n    environment: {MORE: merged}\n'),
  '.env': crlf('COLOR=blue\nCOMPOSE_FILE=compose.yaml;more.yaml\n'),
  'env\\web.env': crlf('GREETING=hello\nOTHER=two\n'),
  'conf\\nested\\page.txt': 'page',
  'absolute.txt': 'absolute',
  'data\\seed.txt': 'seed',
  'web\\docker\\Dockerfile': crlf(`FROM ${IMAGE}\nCOPY . /app\nRUN /app/run.sh \\\n  > /built\n`),
  'web\\.dockerignore': crlf('docker\nlogs\\*\n!logs\\keep.txt\n'),
  'web\\run.sh': '#!/bin/sh\necho built\n',
  'web\\logs\\drop.txt': '',
  'web\\logs\\keep.txt': '',
};

const cluster = new TestCluster('portable', { HTTPS_PROXY: 'http://127.0.0.1:9' });
const wine = new Wine();
/** Forwards a loopback port to the host's socket. */
const bridge = createServer({ allowHalfOpen: true }, (client) => {
  const daemon = connect({ path: cluster.host(1).socket, allowHalfOpen: true });
  pipeline(client, daemon, client, () => daemon.destroy());
});
let address = '';
let home = '';

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function succeed(command: readonly string[], options?: RunOptions): Promise<string> {
  const { code, stdout, stderr } = await wine.run(command, options);
  if (code !== 0) throw new Error(`${command.join(' ')}: exit code ${code}: ${stdout}${stderr}`);
  return stdout.trim();
}

const SHOAL = ['node', 'C:\\bin\\node_modules\\shoal-client\\deploy\\shoal'];
const inProject = () => ({
  cwd: APP,
  env: { DOCKER_HOST: address, SHOAL_PASSPHRASE: 'a long passphrase' },
});
const shoal = (...args: string[]) => succeed([...SHOAL, ...args], inProject());
const inTask = (script: string) => shoal('exec', 'shop_web', '--', 'sh', '-c', script);

test.before(async () => {
  await Promise.all([cluster.up(1, 1), wine.start()]);
  address = await listen(bridge);
  wine.copy(CLIENT, 'C:\\client.tgz');
  await succeed([
    ...NPM,
    'install',
    '--global',
    '--offline',
    '--prefix',
    'C:\\bin',
    'C:\\client.tgz',
  ]);
  home = await succeed(['node', '-p', 'os.homedir()']);
  wine.write(APP, PROJECT);
  wine.write(home, { 'home.env': crlf('PLACE=home\n') });
});
test.after.always(async () => {
  bridge.close();
  await Promise.all([cluster.down(), wine.stop()]);
});

test.serial('npm installs the client, which rejects the commands of hosts', async (t) => {
  t.is(await succeed(['node', '-p', 'process.platform']), 'win32');
  // npm's batch file leaves its own context with a jump to a missing label, at which Wine's cmd.exe stops.
  const batch = wine.read('C:\\bin\\shoal.cmd').replace(/endLocal & goto .*?%COMSPEC% & /, '');
  wine.write('C:\\bin', { 'shoal.cmd': batch });
  t.regex(await succeed(['cmd', '/c', 'shoal', '--version']), /^shoal \d/);
  t.is((await wine.run(['cmd', '/c', 'shoal', 'unknown'])).code, 2);
  t.regex(await shoal('--version'), /^shoal \d/);
  for (const command of ['node setup', 'local']) {
    const { code, stderr } = await wine.run([...SHOAL, ...command.split(' ')]);
    t.is(code, 1);
    t.regex(stderr, /runs only on a Linux host/);
  }
});

test.serial('a project with Windows paths and line endings builds and deploys', async (t) => {
  await shoal('stack', 'deploy');
  t.is(await inTask('echo "$COLOR,$GREETING,$PLACE,$MORE,"'), 'blue,hello,home,merged,');
  t.is(
    await inTask('cat /built /page /conf/nested/page.txt /absolute.txt /data/seed.txt'),
    'built\npagepageabsoluteseed',
  );
  t.is(await inTask('cd /app; find * -type f'), 'logs/keep.txt\nrun.sh');
  t.is(
    await inTask('stat -c %a /app/run.sh /app/logs /conf/nested /conf/nested/page.txt'),
    '755\n755\n755\n755',
  );
});

test.serial('a second deployment from another directory changes nothing', async (t) => {
  const version = () => cluster.ok(cluster.host(1), 'service ps -q shop_web');
  const before = await version();
  const files = ['-c', `${APP}\\compose.yaml`, '-c', `${APP}\\more.yaml`];
  await succeed([...SHOAL, 'stack', 'deploy', ...files], { ...inProject(), cwd: 'C:\\bin' });
  t.is(await version(), before);
});

test.serial('image build accepts Windows paths', async (t) => {
  await shoal(
    'image',
    'build',
    '--file',
    '.\\docker\\Dockerfile',
    '--tag',
    'direct:1',
    `${APP}\\web`,
  );
  t.is((await cluster.ok(cluster.host(1), 'run --rm direct:1 cat /built')).trim(), 'built');
});

test.serial('cp copies in both directions', async (t) => {
  await shoal('cp', `${APP}\\conf`, 'shop_web:/copied');
  await shoal('cp', 'conf\\.', 'shop_web:/data');
  t.is(await inTask('stat -c %a /copied/nested/page.txt /data/nested/page.txt'), '755\n755');
  await shoal('cp', 'shop_web:/copied', 'C:\\back');
  t.is(wine.read('C:\\back\\nested\\page.txt'), 'page');
  await shoal('cp', 'shop_web:/built', 'C:\\back\\');
  await shoal('cp', 'shop_web:/built', 'C:\\back\\nested\\page.txt');
  t.is(wine.read('C:\\back\\built') + wine.read('C:\\back\\nested\\page.txt'), 'built\nbuilt\n');
});

test.serial('cp reports the files that Windows cannot store', async (t) => {
  await inTask('mkdir /odd; cd /odd; echo -n kept >file; touch 12:00; ln -s file link');
  const { code, stderr } = await wine.run(
    [...SHOAL, 'cp', 'shop_web:/odd', 'C:\\odd'],
    inProject(),
  );
  t.is(code, 1);
  t.regex(stderr, /skipped "odd\/12:00".*skipped "odd\/link".*the copy is incomplete/s);
  t.is(wine.read('C:\\odd\\file'), 'kept');
});

test.serial('a backup is written to a Windows path, and a restore reads it', async (t) => {
  await shoal('backup', 'create', 'cluster', 'C:\\back\\cluster.backup');
  const { stderr } = await wine.run(
    [...SHOAL, 'backup', 'restore', 'cluster', 'C:\\back\\cluster.backup'],
    inProject(),
  );
  t.regex(stderr, /already/);
});

test.serial('credential helpers run as programs and as batch files', async (t) => {
  const answer = (name: string) => JSON.stringify({ Username: name, Secret: 'secret' });
  // A copy of Node runs the file `get` in the working directory.
  wine.copy(wine.path('C:\\nodejs\\node.exe'), 'C:\\bin\\docker-credential-program.exe');
  wine.write('C:\\bin', { 'docker-credential-batch.cmd': crlf(`@echo ${answer('batch')}\n`) });
  const credHelpers = { 'a.test': 'program', 'b.test': 'batch', 'c.test': 'missing' };
  wine.write('C:\\logins', {
    get: `console.log('${answer('program')}')`,
    Dockerfile: 'FROM scratch',
    'config.json': JSON.stringify({ credHelpers }),
  });
  let headers: IncomingHttpHeaders = {};
  const recorder = createHttpServer((request, response) => {
    if (request.url?.includes('/build?')) headers = request.headers;
    request.resume().once('end', () => response.end('{"aux":{"ID":"sha256:1"}}\n'));
  });
  t.teardown(() => void recorder.close());
  const env = { DOCKER_HOST: await listen(recorder), DOCKER_CONFIG: 'C:\\logins' };
  await succeed([...SHOAL, 'image', 'build', '.'], { cwd: 'C:\\logins', env });
  const logins = Buffer.from(String(headers['x-registry-config']), 'base64url').toString();
  t.deepEqual(JSON.parse(logins), {
    'a.test': { username: 'program', password: 'secret', serveraddress: 'a.test' },
    'b.test': { username: 'batch', password: 'secret', serveraddress: 'b.test' },
  });
});

test.serial('the dashboard serves its page and its libraries', async (t) => {
  wine.write(APP, {
    'dashboard.mjs': `
      import { spawn } from 'node:child_process';
      import { get } from 'node:http';
      // fetch() cannot connect under Wine.
      const request = (url, headers) => new Promise((resolve) => get(url, { headers, agent: false }, (response) => resolve(response.resume())));
      const child = spawn('node', [process.argv[2], 'dashboard']);
      let output = '';
      for await (const chunk of child.stdout.iterator({ destroyOnReturn: false }))
        if (/http:\\S+\\s/.test((output += chunk))) break;
      const [url] = /http:\\S+/.exec(output);
      const first = await request(url);
      const page = new URL(first.headers.refresh.split('url=')[1], url);
      const headers = { cookie: first.headers['set-cookie']?.[0].split(';')[0] ?? '' };
      for (const path of ['./', 'web/main.js', 'lib/preact.js', 'lib/xterm.js', 'lib/uplot.js', 'lib/yaml.js', 'lib/diff/index.js'])
        console.log((await request(new URL(path, page), headers)).statusCode);
      child.kill();`,
  });
  const statuses = await succeed(['node', 'dashboard.mjs', ...SHOAL.slice(1)], inProject());
  t.deepEqual(statuses.split('\n'), Array(7).fill('200'));
});
