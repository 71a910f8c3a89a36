import test from 'ava';
import { ofPlatform, platformsValue } from '../../../../agent/api/buildkit/platforms.ts';

test('ofPlatform() adds the platform to the ids and names of build steps', (t) => {
  const label = ofPlatform('linux/arm64', (bytes) => `<${Buffer.from(bytes)}>`);
  const vertex = { id: 'b', inputs: ['a'], name: '[build 2/5] RUN make', startedMs: 1 };
  t.deepEqual(label({ kind: 'vertex', vertex }), {
    kind: 'vertex',
    vertex: {
      id: '<linux/arm64 b>',
      inputs: ['<linux/arm64 a>'],
      name: '[linux/arm64 build 2/5] RUN make',
      startedMs: 1,
    },
  });
  t.like(label({ kind: 'warning', vertex: 'b', message: 'careful' }), {
    vertex: '<linux/arm64 b>',
  });
  t.like(label({ kind: 'warning', vertex: '', message: 'careful' }), { vertex: '' });
});

test('the supported platforms are reported to clients', (t) => {
  t.deepEqual(JSON.parse(`${platformsValue(['linux/amd64', 'linux/arm/v7'])}`), {
    Platforms: [
      { ID: 'linux/amd64', Platform: { architecture: 'amd64', os: 'linux' } },
      { ID: 'linux/arm/v7', Platform: { architecture: 'arm', os: 'linux', variant: 'v7' } },
    ],
  });
});
