// Uploads an image to the real Engine API, whose image store is a fake.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { uploadImage } from '../../../cli/build/io/image-upload.ts';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { ShoalError } from '../../../shared/errors.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { imageFixture } from '../../support/fake-host.ts';

test('an upload is repeated if the daemon has lost a layer that it reported', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const stored = imageFixture({ tags: ['web:built'] });
  host.images.images.set(stored.id, stored);
  writeFileSync(join(host.folder, 'layer'), 'content');
  const image = { config: Buffer.from('{}'), layers: new Map([['a', join(host.folder, 'layer')]]) };
  const engine = new Engine(`unix://${host.socketPath}`);

  /** `answers` are the successive lists of missing layers. The first attempt fails. */
  const upload = (answers: string[][]) => {
    let attempts = 0;
    Object.assign(host.images, {
      missingLayers: async () => answers.shift(),
      async upload(tar: AsyncIterable<Uint8Array>, name: unknown) {
        await Array.fromAsync(tar);
        t.deepEqual(name, { repository: 'web', isDisposable: true });
        if (++attempts === 1) throw new ShoalError('invalid-argument', 'a layer is missing');
        return { id: stored.id, name: 'web:built' };
      },
    });
    return uploadImage(engine, { repo: 'web', disposable: '1' }, image);
  };
  t.regex(await upload([[], ['a']]), /^web:built@sha256:/);
  await t.throwsAsync(upload([['a'], ['a']]), { message: /a layer is missing/ });
});
