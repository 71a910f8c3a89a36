import test from 'ava';
import { isIpv4 } from '../../../../agent/network/model/names.ts';
import { parseIp } from '../../../../shared/model/network/cidr.ts';

test('isIpv4() accepts the same addresses as parseIp()', (t) => {
  const parts = [
    ...Array.from({ length: 300 }, (_, i) => `${i}`),
    '',
    '00',
    '01',
    '1000',
    '1.1',
    '1\n',
  ];
  const texts = [
    ...parts.flatMap((part) => [`${part}.0.0.1`, `10.0.0.${part}`]),
    '',
    '1.2.3',
    '::1.2.3.4',
  ];
  t.deepEqual(
    texts.filter((text) => isIpv4(text) !== (parseIp(text)?.family === 4)),
    [],
  );
});
