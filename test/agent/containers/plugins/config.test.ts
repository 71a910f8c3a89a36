import test from 'ava';
import { parsePluginConfig } from '../../../../agent/containers/plugins/config.ts';
import { logFrame } from '../../../../agent/containers/plugins/io/log-frames.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import { pluginConfig } from '../../../support/managed-plugin.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

test('a mutated config is rejected, or survives being stored and parsed again', (t) => {
  const random = new SeededRandom(1);
  const junk = [null, -1, true, '', '..', '\0', [], [null], {}];
  for (let round = 0; round < 500; round += 1) {
    const text = JSON.stringify(pluginConfig('/store'), (_, value) =>
      random.next() < 0.04 ? junk[Math.floor(random.next() * junk.length)] : value,
    );
    let config: unknown;
    try {
      config = parsePluginConfig(text);
    } catch (error) {
      t.true(isShoalError(error, 'invalid-argument'), text);
      continue;
    }
    t.deepEqual(parsePluginConfig(JSON.stringify(config)), config, text);
  }
});

test('a log frame has a length and the fields of LogEntry', (t) => {
  const at = '1970-01-01T00:00:00.000000300Z';
  const frame = logFrame({ stream: 2, at, data: Buffer.from('hi'), partial: false });
  t.is(Buffer.from(frame).toString('hex'), '0000000f0a0673746465727210ac021a026869');
});
