// Debian's docker-registry on loopback.
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { freePort } from './ports.ts';
import { testProgram } from './programs.ts';

export async function startDockerRegistry(): Promise<{ host: string; stop: () => void }> {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-reg-'));
  const host = `127.0.0.1:${await freePort()}`;
  const config = `version: 0.1\nlog: {level: error, accesslog: {disabled: true}}\nstorage: {filesystem: {rootdirectory: ${folder}/data}}\nhttp: {addr: "${host}"}\n`;
  writeFileSync(join(folder, 'config.yml'), config);
  const child = spawn(testProgram('docker-registry'), ['serve', join(folder, 'config.yml')], {
    stdio: 'ignore',
  });
  const stop = () => {
    child.kill('SIGKILL');
    rmSync(folder, { recursive: true, force: true });
  };
  const answers = () =>
    fetch(`http://${host}/v2/`).then(
      ({ ok }) => ok,
      () => false,
    );
  for (let tries = 0; !(await answers()); tries += 1) {
    if (tries === 1_500) {
      stop();
      throw new Error('docker-registry does not start');
    }
    await delay(50);
  }
  return { host, stop };
}
