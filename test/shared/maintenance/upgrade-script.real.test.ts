// Runs the installer with the real sh, perl and dpkg-deb. apt and systemd are the fakes of test/support/fake-system.sh.
import { execFile, execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { RESULT_FILE, upgradeScript } from '../../../shared/maintenance/upgrade-script.ts';
import { controlFile, fakePackage, fakePrograms } from '../../support/fake-system.ts';

/** Higher than any real process ID, so that the fake restart signals no process. */
const FIRST_PID = 10_000_000;

/** Upgrades a daemon whose behavior is the content of its package: `good`, `unready` or `disconnected`. */
async function upgrade(t: ExecutionContext, content: string, rollsBack: boolean, fails = false) {
  const root = mkdtempSync(join(tmpdir(), 'shoal-upgrade-'));
  const [system, directory] = [join(root, 'system'), join(root, "it's work")];
  const [socket, sessionMarker] = [join(root, 'api.sock'), join(root, 'session')];
  const installed = () => readFileSync(join(system, 'root'), 'utf8');
  mkdirSync(system);
  writeFileSync(join(system, 'root'), 'previous');
  writeFileSync(join(system, 'control'), controlFile('0.3.0'));
  writeFileSync(join(system, 'pid'), String(FIRST_PID));
  if (fails) writeFileSync(join(system, 'fails'), '');
  let pid = FIRST_PID;
  const daemon = setInterval(() => {
    writeFileSync(join(system, 'pid'), String(++pid));
    if (installed() !== 'disconnected') writeFileSync(sessionMarker, '');
  }, 20);
  const server = createServer((_, response) =>
    response.end(installed() === 'unready' ? 'not ready: no disk\n' : 'ok\n'),
  ).listen(socket);
  t.teardown(() => {
    clearInterval(daemon);
    server.close();
    rmSync(root, { recursive: true });
  });
  const packagePath = await fakePackage(root, '0.4.0', system, content);
  const timeoutMs = content === 'good' ? 60_000 : 3_000;
  const script = upgradeScript({
    directory,
    packagePath,
    socket,
    timeoutMs,
    rollsBack,
    sessionMarker,
  });
  const env = { PATH: `${fakePrograms(root)}:${process.env.PATH}`, FAKE_SYSTEM: system };
  const isOk = await new Promise((resolve) =>
    execFile('sh', ['-ec', script], { env }, (error) => resolve(error === null)),
  );
  const copy = join(directory, 'previous.deb');
  return {
    isOk,
    result: readFileSync(join(directory, RESULT_FILE), 'utf8').trim(),
    installed: installed(),
    version: /Version: (.*)/.exec(readFileSync(join(system, 'control'), 'utf8'))?.[1],
    copiedFiles: existsSync(copy)
      ? execFileSync('dpkg-deb', ['-c', copy], { encoding: 'utf8' }).match(/\w+$/gm)
      : undefined,
  };
}

test('the installer succeeds once the new version is ready and has a session', async (t) => {
  t.like(await upgrade(t, 'good', true), {
    isOk: true,
    result: 'ok',
    installed: 'good',
    version: '0.4.0',
  });
});

for (const [content, reason] of [
  ['unready', 'not ready: no disk'],
  ['disconnected', 'no session with a manager'],
] as const) {
  test(`the installer reinstalls the previous package if the new version is ${content}`, async (t) => {
    const result = `shoald was not ready within 3 s (${reason}); the previous package was reinstalled`;
    t.like(await upgrade(t, content, true), {
      isOk: false,
      result,
      installed: 'previous',
      version: '0.3.0',
    });
  });
}

test('the installer reinstalls the previous package if apt fails', async (t) => {
  const { result, installed, copiedFiles } = await upgrade(t, 'good', true, true);
  t.regex(
    result,
    /^the installation failed: .*postinst failed.*; the previous package was reinstalled$/,
  );
  t.is(installed, 'previous');
  t.deepEqual(copiedFiles, ['root'], 'the copy omits configuration files');
});

test('the installer never downgrades a manager', async (t) => {
  t.like(await upgrade(t, 'unready', false), {
    isOk: false,
    installed: 'unready',
    copiedFiles: undefined,
  });
});
