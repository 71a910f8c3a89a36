import test from 'ava';
import { KNOWN_KEYS } from '../../../agent/settings/host-config.ts';
import { checkKeys } from '../../../docs/generate/settings.ts';

test('checkKeys() accepts the keys that shoald reads', (t) => {
  t.notThrows(() => checkKeys(KNOWN_KEYS));
});

test('checkKeys() names an undocumented key and a key that no longer exists', (t) => {
  const keys = [...KNOWN_KEYS.filter((key) => key !== 'bip'), 'new-key'];
  t.throws(() => checkKeys(keys), { message: /add "new-key", remove "bip"$/ });
});
