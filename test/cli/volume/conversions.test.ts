import test from 'ava';
import { type Engine, EngineError } from '../../../cli/engine/io/engine.ts';
import { convertVolumes } from '../../../cli/volume/io/replace.ts';
import type { VolumeContentJson } from '../../../shared/docker/api/volume-replacement.ts';
import { reasonField } from '../../../shared/reasons/encoding.ts';
import { partialFake } from '../../support/partial-fake.ts';

test('the volumes of members that cannot stop together are converted in turn', async (t) => {
  const accepted: { ID: string; Volumes: VolumeContentJson[] }[] = [];
  const { Reason } = reasonField({ code: 'members-together', services: 'a, b' });
  const done = () =>
    accepted.map(({ ID }) => ({ ID, Volumes: [], Phase: 'done', Problem: '', Warnings: [] }));
  const engine = partialFake<Engine>({
    cancelOn: () => undefined,
    get: async <T>(path: string) => (path === '/volumes' ? { Volumes: [] } : done()) as T,
    async post<T>(_path: string, body: unknown) {
      const request = body as (typeof accepted)[number];
      if (request.Volumes.length > 1) throw new EngineError(400, 'refused', false, Reason);
      accepted.push(request);
      return undefined as T;
    },
  });
  const volumes = ['a', 'b'].map((Volume) => ({ Volume, ConvertTo: 'replicated' as const }));
  await convertVolumes(engine, volumes);
  t.deepEqual(
    accepted.map(({ Volumes }) => Volumes),
    volumes.map((one) => [one]),
  );
});
