import { setImmediate as settle } from 'node:timers/promises';
import test from 'ava';
import { followTokenApi } from '../../../../agent/api/dashboard/token-port.ts';
import { silentLog } from '../../../../shared/log.ts';

test('followTokenApi() keeps one listener while the setting is on, and retries a failure', async (t) => {
  const listeners = new Set<() => void>();
  const setting = {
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
  const port = followTokenApi(setting, open, silentLog);
  await settle();
  await set(true, true);
  t.deepEqual(events, ['open', 'open']);
  await set(false);
  await set(true);
  await port.close();
  await set(true);
  t.deepEqual(events.slice(2), ['close', 'open', 'close']);
});
