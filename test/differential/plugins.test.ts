// Compares the responses and errors of the plugin routes.
import { mkdirSync } from 'node:fs';
import { buildPlugin, pluginConfig } from '../support/managed-plugin.ts';
import { differentialSuite } from './support/suite.ts';

const compare = differentialSuite({ name: 'plg', section: 'Plugins' });

compare('the life of a plugin matches Docker', async (engine) => {
  const { directory } = engine.running;
  mkdirSync(`${directory}/store`);
  buildPlugin(`${directory}/source`, pluginConfig('/nowhere'));
  const call = (line: string, body?: unknown, kind = 'plugin') =>
    engine.observe(kind, line, { body, label: `${line} ${JSON.stringify(body)}` });
  await call('GET /plugins');
  await call('POST /plugins/disk/enable?timeout=0');
  await engine.ok(`plugin create disk ${directory}/source`);
  await call('POST /plugins/disk/set', ['MODE=serve', 'args=-a -b']);
  await call('GET /plugins/disk:latest/json');
  for (const bad of ['NOPE=1', 'FIXED=2'])
    await call('POST /plugins/disk/set', [bad], 'plugin-set');
  await call('POST /plugins/disk/disable');
  await engine.ok(`plugin set disk store.source=${directory}/store`);
  await call('POST /plugins/disk/enable?timeout=0');
  await call('POST /plugins/disk/enable?timeout=0');
  await call('POST /plugins/disk/set', ['MODE=x'], 'plugin-set');
  await call('DELETE /plugins/disk');
  await engine.ok('volume create -d disk data');
  engine.record('plugin', await engine.ok('volume inspect -f {{.Driver}} data'));
  await call('POST /plugins/disk/disable');
  await call('DELETE /plugins/disk');
  await engine.ok('volume rm data');
  await call('POST /plugins/disk/disable');
  await call('DELETE /plugins/disk');
  await call('GET /plugins/disk/json');
  const events = `events --since 1 --until ${(Date.now() / 1000).toFixed(3)} -f type=plugin --format`;
  engine.record('plugin', await engine.ok(`${events} {{.Action}}`));
  engine.record('plugin-event-names', await engine.ok(`${events} {{.Actor.Attributes}}`));
});
