import test from 'ava';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { addSink } from '../../../shared/dashboard/alert-sinks.ts';
import { EngineHost } from '../../support/engine-host.ts';

test('addSink() leaves no sink without its secrets if it is interrupted, and can be repeated', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const engine = new Engine(`unix://${host.socketPath}`);
  const add = (url: string, requests: number) => {
    let left = requests;
    const send = <T>(request: () => Promise<T>) =>
      left-- > 0 ? request() : Promise.reject(new Error('the page is closed'));
    const api: Parameters<typeof addSink>[0] = {
      get: (path) => send(() => engine.get(path)),
      post: (path, body) => send(() => engine.post(path, body)),
      remove: (path) => send(() => engine.remove(path)),
    };
    const secrets = new Map(Object.entries({ url, token: 'token' }));
    return addSink(api, 'phone', { type: 'ntfy' }, secrets);
  };
  for (const requests of [1, 4]) {
    await t.throwsAsync(add('https://ntfy.test/old', requests));
    t.is(host.store.byName('config', 'phone'), undefined);
  }
  await add('https://ntfy.test/new', Number.POSITIVE_INFINITY);
  const { data } = host.store.byName('secret', 'alert-sink-phone.url')?.spec ?? {};
  t.is(new TextDecoder().decode(data), 'https://ntfy.test/new');
  await t.throwsAsync(engine.remove('/secrets/alert-sink-phone.url'), {
    message: /in use for an alert sink: run "shoal alert sink rm phone"/,
  });
});
