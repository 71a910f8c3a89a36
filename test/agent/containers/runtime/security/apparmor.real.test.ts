import test from 'ava';
import { ApparmorHost } from '../../../../../agent/containers/runtime/security/io/confinement.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { soon, TestHost } from '../../../../support/container-host.ts';
import { FakeApparmor } from '../../../../support/fake-apparmor.ts';

test('a container reports the AppArmor profile of its OCI spec, also after a restart of the daemon', async (t) => {
  const system = new FakeApparmor();
  const host = await TestHost.start({ apparmor: new ApparmorHost(silentLog, system) });
  const profileOf = async (id: string) => (await host.runtime.get(id))?.apparmorProfile;
  let left: string[] = [];
  try {
    // The container is not started with the profile, because this machine may lack AppArmor.
    const earlier = await host.create('true');
    t.is(await profileOf(earlier), 'docker-default');

    Object.assign(system, { isLoaded: false, error: 'no parser' });
    const later = await host.run('exec sleep 600', { security: { apparmor: 'mine' } });
    t.deepEqual([await profileOf(earlier), await profileOf(later)], ['docker-default', undefined]);

    await host.runtime.close();
    host.runtime = await host.daemon.runtime({ apparmor: new ApparmorHost(silentLog, system) });
    t.deepEqual([await profileOf(earlier), await profileOf(later)], ['docker-default', undefined]);
    await host.runtime.start(earlier, soon());
    t.is(await profileOf(earlier), undefined, 'a start rebuilds the spec');
  } finally {
    left = await host.daemon.stop();
  }
  t.deepEqual(left, []);
});
