import test from 'ava';
import { clientName } from '../../../../../manager/integrations/events/messages/mail.ts';

test('clientName() returns the domain name of the host, or else its address', (t) => {
  t.is(clientName('h1.example.com', '192.0.2.1'), 'h1.example.com');
  t.is(clientName('h1', '192.0.2.1'), '[192.0.2.1]');
  t.is(clientName('localhost.localdomain', '2001:db8::1'), '[IPv6:2001:db8::1]');
});
