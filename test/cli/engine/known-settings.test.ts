import test from 'ava';
import { requireSettings } from '../../../cli/engine/known-settings.ts';

test('requireSettings() names the fields that an older daemon would ignore', async (t) => {
  const engine = { get: async () => ({ HTTPPort: 80, ProxyProtocol: false }) };
  await t.notThrowsAsync(requireSettings(engine, '/cluster/ingress', ['ProxyProtocol']));
  await t.throwsAsync(requireSettings(engine, '/cluster/ingress', ['HTTPPort', 'AccessLog']), {
    message: 'this manager does not support the setting AccessLog: upgrade it',
  });
});
