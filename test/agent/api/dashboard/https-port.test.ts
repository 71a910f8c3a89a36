import { setImmediate as settle } from 'node:timers/promises';
import test from 'ava';
import { followHttpsPort } from '../../../../agent/api/dashboard/https-port.ts';
import { silentLog } from '../../../../shared/log.ts';

test('followHttpsPort() keeps one listener while the setting is on, and retries a failure', async (t) => {
  const listeners = new Set<() => void>();
  const setting = {
    servesDashboard: false,
    servesTokenApi: true,
    onChange: (listener: () => void) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
  const set = (...values: boolean[]) => {
    for (const value of values) {
      setting.servesTokenApi = value;
      for (const listener of listeners) listener();
    }
    return settle();
  };
  const events: string[] = [];
  const open = async () => {
    if (events.push('open') === 1) throw new Error('the port is in use');
    return { close: async () => void events.push('close') };
  };
  const port = followHttpsPort(setting, open, silentLog);
  await settle();
  await set(true, true);
  t.deepEqual(events, ['open', 'open']);
  await set(false);
  await set(true);
  await port.close();
  await set(true);
  t.deepEqual(events.slice(2), ['close', 'open', 'close']);
});

test('followHttpsPort() replaces the listener when the dashboard is turned on or off', async (t) => {
  let notify = (): void => undefined;
  const onChange = (listener: () => void) => {
    notify = listener;
    return () => undefined;
  };
  const setting = { servesDashboard: true, servesTokenApi: false, onChange };
  const events: string[] = [];
  const open = async (content: string) => {
    events.push(content);
    return { close: async () => void events.push('close') };
  };
  followHttpsPort(setting, open, silentLog);
  for (const change of [
    { servesTokenApi: true },
    { servesDashboard: false },
    { servesTokenApi: false },
  ]) {
    await settle();
    Object.assign(setting, change);
    notify();
  }
  await settle();
  t.deepEqual(events, ['dashboard', 'close', 'token-api', 'close']);
});
