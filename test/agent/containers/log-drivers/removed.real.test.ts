// Tests log forwarding for a container that is removed as soon as it exits, as with `docker run --rm`.
import { type AddressInfo, createServer } from 'node:net';
import test from 'ava';
import { LogForwarders } from '../../../../agent/containers/log-drivers/forwarders.ts';
import { destinationOf } from '../../../../agent/containers/log-drivers/io/destination.ts';
import { systemClock, systemRandom } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { soon, TestHost } from '../../../support/container-host.ts';

test('all log lines of a removed container are forwarded', async (t) => {
  let text = '';
  const server = createServer((socket) => {
    socket.on('data', (data) => {
      text += data;
    });
    socket.on('error', () => undefined);
  });
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done));
  const { port } = server.address() as AddressInfo;
  const forwarders = new LogForwarders({
    destination: (config) =>
      destinationOf(config, {
        hostname: 'h1',
        syslogSocket: '/nowhere',
        journalSocket: '/nowhere',
        datagramProgram: '/nowhere',
        random: systemRandom,
      }),
    clock: systemClock,
    random: systemRandom,
    log: silentLog,
  });
  const host = await TestHost.start({ logFollower: forwarders });
  try {
    const fields = {
      logDriver: 'syslog',
      logOptions: { 'syslog-address': `tcp://127.0.0.1:${port}` },
    } as const;
    for (let round = 1; round <= 3; round += 1) {
      const id = await host.run(`for i in $(seq 500); do echo round ${round} $i; done`, fields);
      await host.runtime.wait(id, soon());
      t.is((await host.output(id)).length, 500, 'docker logs shows them, too');
      await host.runtime.remove(id, { force: false });
    }
    const count = () => text.split('\n').length - 1;
    for (let turn = 0; turn < 8_000 && count() < 1_500; turn += 1) {
      await new Promise((done) => setTimeout(done, 10));
    }
    t.is(count(), 1_500);
    t.is(new Set(text.match(/round \d \d+/g)).size, 1_500);
  } finally {
    await forwarders.close();
    t.deepEqual(await host.daemon.stop(), []);
    server.close();
  }
});
