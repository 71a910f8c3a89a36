// Namespaces, devices and privileges that containers share with their host or each other, on a real containerd.
import { globSync, rmdirSync } from 'node:fs';
import anyTest, { type TestFn } from 'ava';
import type { ContainerConfig } from '../../../../../agent/containers/runtime/types.ts';
import { soon, TestHost } from '../../../../support/container-host.ts';

const test = anyTest as TestFn<TestHost>;
let host: TestHost;
test.before(async () => {
  host = await TestHost.start();
});
test.after.always('nothing is left', async (t) => {
  if (host !== undefined) t.deepEqual(await host.daemon.stop(), []);
});

const printed = async (script: string, fields: Partial<ContainerConfig>) =>
  (await host.outputOf(script, fields)).map((line) => line.slice(1));

test.serial('a privileged container has the privileges of its host', async (t) => {
  const [caps, seccomp, sys, kmsg] = await printed(
    'grep CapEff /proc/self/status; grep Seccomp: /proc/self/status; mkdir /sys/fs/cgroup/memory/x 2>&1 && rmdir /sys/fs/cgroup/memory/x && echo made; ls /dev/kmsg',
    { security: { privileged: true } },
  );
  const own = await printed('grep CapEff /proc/self/status', {});
  t.not(caps, own[0]);
  t.is(seccomp, 'Seccomp:\t0');
  t.is(sys, 'made');
  t.is(kmsg, '/dev/kmsg');
});

test.serial(
  'containers can join the PID and IPC namespaces of a container that allows it',
  async (t) => {
    const donor = await host.run('echo secret >/dev/shm/note; exec sleep 1000', {
      namespaces: { ipc: 'shareable' },
      shmBytes: 1 << 20,
    });
    const joined = { pid: `container:${donor}`, ipc: `container:${donor}` } as const;
    const script = 'cat /dev/shm/note; ps | grep -c "[s]leep 1000"; df /dev/shm | tail -1';
    const [note, processes] = await printed(script, { namespaces: joined });
    t.is(note, 'secret');
    t.is(processes, '1');
    const late = await host.create('true', { namespaces: joined });
    await host.runtime.remove(donor, { force: true });
    await t.throwsAsync(host.runtime.start(late, soon()), { message: /No such container/ });
    await host.runtime.remove(late, { force: true });
  },
);

test.serial("a container can use the host's PID and UTS namespaces", async (t) => {
  const [first, name] = await printed('echo $$; hostname', {
    namespaces: { pid: 'host', uts: 'host' },
  });
  t.true(Number(first) > 1);
  t.not(name, '');
});

test.serial('a container can use a device only with the granted permissions', async (t) => {
  const devices = {
    mappings: [{ source: '/dev/zero', target: '/dev/mine', access: 'r' }],
    rules: ['c 10:229 r'],
    cdi: [],
    gpus: [],
  };
  const script = 'head -c 3 /dev/mine | wc -c; mknod /k c 10 229 && head -c 0 /k && echo read';
  t.deepEqual(await printed(script, { devices }), ['3', 'read']);
});

test.serial('a container runs under its configured parent cgroup', async (t) => {
  const cgroupParent = `${host.daemon.cgroupParent}/mine`;
  const id = await host.create('cat /proc/self/cgroup', { cgroupParent });
  await host.runtime.start(id, soon());
  await host.runtime.wait(id, soon());
  t.regex((await host.output(id)).join('\n'), new RegExp(`${cgroupParent}/${id}`));
  await host.runtime.remove(id, { force: true });
  // As in Docker, the parent cgroup is kept, because it can have its own limits.
  const parents = globSync(`/sys/fs/cgroup/{,*/}${cgroupParent.slice(1)}`);
  t.true(parents.length > 0);
  for (const folder of parents) rmdirSync(folder);
});

test.serial('an image can be mounted, and the mount is read-only', async (t) => {
  const mount = {
    type: 'image',
    image: 'box:1',
    chainId: host.image.chainId,
    subpath: 'etc',
    target: '/other',
    readOnly: true,
  } as const;
  const script = 'cat /other/group | head -1; touch /other/x';
  t.deepEqual(await printed(script, { mounts: [mount] }), [
    'root:x:0:',
    'touch: /other/x: Read-only file system',
  ]);
});

test.serial('host defaults apply to containers that do not override them', async (t) => {
  const defaults = { noNewPrivileges: true, shmBytes: 2 << 20 };
  const other = await TestHost.start({ defaults });
  const script =
    'grep NoNewPrivs /proc/self/status; df -k /dev/shm | tail -1 | grep -o 2048 | head -1';
  t.deepEqual(await other.outputOf(script), ['1NoNewPrivs:\t1', '12048']);
  const own = { security: { noNewPrivileges: false }, shmBytes: 1 << 20 };
  t.deepEqual(await other.outputOf(script, own), ['1NoNewPrivs:\t0']);
  t.deepEqual(await other.daemon.stop(), []);
});
