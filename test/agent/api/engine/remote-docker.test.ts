// Runs the unmodified docker CLI over TCP with TLS, mainly to test commands that hijack the connection.
import { execFile, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import anyTest, { type ExecutionContext, type TestFn } from 'ava';
import { certificatesOf } from '../../../support/certificates.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import { freePort } from '../../../support/ports.ts';

type Context = { host: EngineHost; folder: string; url: string; plainUrl: string; by: string[] };
const hasDocker = spawnSync('docker', ['--version']).status === 0;
const test = (hasDocker ? anyTest : anyTest.skip) as TestFn<Context>;

if (hasDocker) {
  (anyTest as TestFn<Context>).before(async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'shoal-remote-'));
    const { authority, leaf } = certificatesOf('localhost');
    const files = {
      ca: join(folder, 'ca.pem'),
      cert: join(folder, 'cert.pem'),
      key: join(folder, 'key.pem'),
    };
    writeFileSync(files.ca, authority.cert);
    writeFileSync(files.cert, leaf.cert);
    writeFileSync(files.key, leaf.key);
    const [port, plainPort] = [await freePort(), await freePort()];
    const host = await EngineHost.start([
      { address: '127.0.0.1', port, tls: files },
      { address: '127.0.0.1', port: plainPort, tls: undefined },
    ]);
    host.runtime.add(containerConfig('', { id: 'c'.repeat(64), name: 'box' }));
    const url = `tcp://localhost:${port}`;
    const paths = Object.entries(files).map(
      ([name, path]) => `--tls${name === 'ca' ? 'cacert' : name}=${path}`,
    );
    const by = ['-H', url, '--tlsverify', ...paths];
    t.context = { host, folder, url, plainUrl: `tcp://127.0.0.1:${plainPort}`, by };
  });
  (anyTest as TestFn<Context>).after.always(async (t) => {
    await t.context.host.close();
    rmSync(t.context.folder, { recursive: true });
  });
}

async function docker(t: ExecutionContext<Context>, args: string[], input = ''): Promise<string> {
  const { host, by } = t.context;
  const { code, stdout, stderr } = await host.docker(args, { by, input });
  t.is(code, 0, `docker ${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

test('a remote exec carries a large stdin through to EOF', async (t) => {
  t.is(await docker(t, ['exec', '-i', 'box', 'cat'], 'some input'), 'some input');
  t.is((await docker(t, ['exec', '-i', 'box', 'cat'], 'x'.repeat(3_000_000))).length, 3_000_000);
});

test('a remote exec supports a terminal', async (t) => {
  const { by } = t.context;
  const command = ['docker', ...by, 'exec', '-it', 'box', 'echo', 'hi'].join(' ');
  const { stdout } = await promisify(execFile)('script', ['-qec', command, '/dev/null']);
  t.regex(stdout, /hi\r?\n/);
});

test('a Docker context stores the address and the certificates', async (t) => {
  const { host, folder, url } = t.context;
  const files = ['ca', 'cert', 'key'].map((name) => `${name}=${join(folder, name)}.pem`);
  const args = ['context', 'create', 'far', '--docker', [`host=${url}`, ...files].join()];
  t.is((await host.docker(args, { by: [] })).code, 0);
  const { stdout } = await host.docker(['ps', '--format', '{{.Names}}'], { by: ['-c', 'far'] });
  t.is(stdout, 'box\n');
});

test('clients without a certificate or without TLS are rejected', async (t) => {
  const { host, folder, url } = t.context;
  const ca = `--tlscacert=${join(folder, 'ca.pem')}`;
  const bare = await host.docker(['ps'], { by: ['-H', url, '--tlsverify', ca] });
  t.regex(bare.stderr, /certificate required/);
  t.not((await host.docker(['ps'], { by: ['-H', url] })).code, 0);
});

test('info warns of an API without TLS', async (t) => {
  const { host, plainUrl } = t.context;
  const { stdout, stderr } = await host.docker(['info'], { by: ['-H', plainUrl] });
  t.regex(stdout + stderr, /WARNING: the API listens on tcp:\/\/127.0.0.1:\d+ without TLS/);
});
