import test from 'ava';
import { existingNetworkNotes } from '../../../../shared/project/resolve/existing-networks.ts';

const Name = 'shop_back';

test('a deployment warns about the settings that an existing network does not get', (t) => {
  const wanted = [{ Name, Internal: true, Options: { encrypted: '' } }];
  const notes = (live: object) => existingNetworkNotes(wanted, [{ Name, ...live }]);
  t.regex(notes({ Options: null }).join(), /shop_back .* internal and encrypted is not applied/);
  t.deepEqual(notes({ Internal: true, Options: { encrypted: 'true', mtu: '1400' } }), []);
  t.deepEqual(notes({ Name: 'other' }), []);
});
