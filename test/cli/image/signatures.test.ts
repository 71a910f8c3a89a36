import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { signImage } from '../../../cli/image/signatures.ts';
import { SEALED_KEY, SIGNED_DIGEST } from '../../support/cosign-vectors.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { imageFixture } from '../../support/fake-host.ts';

test("a signature is pushed with the user's login for the image's registry", async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-sign-'));
  const host = await EngineHost.start();
  t.teardown(() => rm(directory, { recursive: true }));
  t.teardown(() => host.close());
  process.env.DOCKER_CONFIG = directory;
  const login = (user: string) => ({ auth: Buffer.from(`${user}:pw`).toString('base64') });
  const auths = { 'a.example': login('ann'), 'b.example:5000': login('bob') };
  await writeFile(join(directory, 'config.json'), JSON.stringify({ auths }));
  const image = imageFixture({
    targetDigest: SIGNED_DIGEST,
    tags: ['web:1', 'b.example:5000/web:1'],
    repoDigests: [`a.example/web@${SIGNED_DIGEST}`, `b.example:5000/web@${SIGNED_DIGEST}`],
  });
  host.images.images.set(image.id, image);
  const pushes: unknown[] = [];
  host.signatures.remote.add = async ({ domain }, _digest, _signature, auth) => {
    pushes.push([domain, auth?.username]);
  };
  for (const name of ['b.example:5000/web:1', 'web:1'])
    await signImage(new Engine(`unix://${host.socketPath}`), name, SEALED_KEY, async () => 'pw');
  t.deepEqual(pushes, [
    ['b.example:5000', 'bob'],
    ['a.example', 'ann'],
  ]);
});
