import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { type Command, command } from '../../../cli/command-line/command.ts';
import type { Engine } from '../../../cli/engine/io/engine.ts';
import { withVolumeNames } from '../../../cli/project/io/short-names.ts';

const directory = mkdtempSync(join(tmpdir(), 'shoal-names-'));
writeFileSync(join(directory, 'compose.yaml'), 'name: shop');
writeFileSync(join(directory, '.env.staging'), '');
// The commands use the working directory, which a worker thread cannot change.
process.env.COMPOSE_FILE = join(directory, 'compose.yaml');
test.after.always(() => rmSync(directory, { recursive: true }));

/** Returns an API with these volumes, whose only service mounts the external volume `media`. */
function engineWith(names: string, Warnings: readonly string[] = []): Engine {
  const Volumes = names.split(' ').map((Name) => ({ ID: '', Name }));
  const services = [
    { Spec: { TaskTemplate: { ContainerSpec: { Mounts: [{ Source: 'media' }] } } } },
  ];
  const get = async (path: string) => (path === '/services' ? services : { Volumes, Warnings });
  return { get } as unknown as Engine;
}

async function resolved(engine: Engine, takes: string, line: string, flags = {}, creates = false) {
  let given = '';
  const run: Command['run'] = async ({ rest }) => {
    given = rest.join(' ');
  };
  const inner = command({ name: '', about: '', takes, examples: [], run });
  await withVolumeNames(inner, { creates }).run({ engine, flags, rest: line.split(' ') });
  return given;
}

test("a volume has its name in the project's file, unless another volume has that exact name", async (t) => {
  const engine = engineWith('shop_data shop_cache cache');
  t.is(await resolved(engine, 'VOLUME...', 'data cache other'), 'shop_data cache other');
  t.is(await resolved(engine, 'VOLUME NODE', 'data data'), 'shop_data data');
  t.is(await resolved(engine, 'create VOLUME NAME|ls VOLUME', 'ls data'), 'ls shop_data');
});

test('a name is kept if the exact volume can exist on a silent node, or can be created', async (t) => {
  t.is(await resolved(engineWith('shop_data', ['h2 is down']), 'VOLUME', 'data'), 'data');
  t.is(await resolved(engineWith('shop_data'), 'VOLUME FILE', 'data f', {}, true), 'data f');
});

test('with a selected stack, a name never refers to the volume of another stack', async (t) => {
  const line = 'data shop_data shop-staging_data media';
  t.is(
    await resolved(engineWith('data shop_data'), 'VOLUME...', line, { environment: 'staging' }),
    'shop-staging_data shop-staging_shop_data shop-staging_data media',
  );
});
