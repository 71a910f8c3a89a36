// Checks that invalid options are rejected as in Docker, before anything is created.
import test from 'ava';
import { planContainer } from '../../../../../agent/containers/standalone/options/container-config.ts';
import { checkPlatform } from '../../../../../agent/containers/standalone/options/platform.ts';
import { checkRequest } from '../../../../../agent/containers/standalone/options/request.ts';
import { isShoalError } from '../../../../../shared/errors.ts';
import { containerConfig } from '../../../../support/container-config.ts';
import { imageFixture } from '../../../../support/fake-host.ts';
import { LIMIT_FACTS, OPTIONS_HOST } from '../../../../support/options-host.ts';

/** A container whose IPC namespace is not shareable. */
const CLOSED = containerConfig('true', { name: 'closed' });
const MIB = 1024 * 1024;

function refusal(hostConfig: object, config: object = {}, networking: object = {}) {
  try {
    const body = {
      Image: 'web:1',
      HostConfig: { NetworkMode: 'none', ...hostConfig },
      NetworkingConfig: { EndpointsConfig: networking },
      ...config,
    };
    planContainer(checkRequest(body), {
      containerId: 'a'.repeat(64),
      name: 'web',
      nowMs: 0,
      image: imageFixture(),
      host: {
        ...OPTIONS_HOST,
        limits: { ...LIMIT_FACTS, abilities: { ...LIMIT_FACTS.abilities, CpuRealtime: false } },
      },
      find: (name) => ([CLOSED.id, CLOSED.name].includes(name) ? CLOSED : undefined),
      mountedImages: new Map(),
    });
    return 'accepted';
  } catch (error) {
    return isShoalError(error) ? `${error.code}: ${error.message}` : String(error);
  }
}

const wrong = (message: string) => `invalid-argument: ${message}`;
const mount = (fields: object) => ({ Mounts: [{ Type: 'bind', Source: '/a', ...fields }] });

for (const [hostConfig, message] of [
  [{ Memory: 4 * MIB }, 'Minimum memory limit allowed is 6MB'],
  [
    { Memory: 64 * MIB, MemorySwap: 32 * MIB },
    'Minimum memoryswap limit should be larger than memory limit, see usage',
  ],
  [
    { MemorySwap: 32 * MIB },
    'You should always set the Memory limit when using Memoryswap limit, see usage',
  ],
  [{ MemorySwappiness: 101 }, 'Invalid value: 101, valid memory swappiness range is 0-100'],
  [
    { KernelMemory: 64 * MIB },
    'kernel memory limits are not supported (deprecated since Linux 5.4): use --memory, which includes kernel memory',
  ],
  [{ NanoCpus: 3e9 }, 'range of CPUs is from 0.01 to 2.00, as there are only 2 CPUs available'],
  [
    { NanoCpus: 1e9, CpuQuota: 5_000 },
    'Conflicting options: Nano CPUs and CPU Quota cannot both be set',
  ],
  [{ CpuRealtimeRuntime: 5 }, 'kernel does not support CPU real-time scheduler'],
  [{ CpusetCpus: '0-7' }, 'Requested CPUs are not available - requested 0-7, available: 0-1'],
  [{ CpusetCpus: 'all' }, 'Invalid value all for cpuset cpus'],
  [{ BlkioWeight: 5 }, 'Range of blkio weight is from 10 to 1000'],
  [{ CapAdd: ['FLY'] }, 'invalid CapAdd: invalid capability: unknown capability "FLY"'],
  [{ SecurityOpt: ['speed=high'] }, 'invalid --security-opt: "speed=high"'],
  [{ Ulimits: [{ Name: 'files', Soft: 1, Hard: 2 }] }, 'invalid ulimit type: files'],
  [
    { Ulimits: [{ Name: 'nofile', Soft: 3, Hard: 2 }] },
    'ulimit nofile: ulimit soft limit must be less than or equal to hard limit: 3 > 2',
  ],
  [{ LogConfig: { Config: { size: '1' } } }, "unknown log opt 'size' for json-file log driver"],
  [
    { LogConfig: { Config: { 'max-size': '1x' } } },
    'invalid value for max-size: 1x: expected a size such as 10m',
  ],
  [{ OomScoreAdj: 2000 }, 'Invalid value 2000, range for oom score adj is [-1000, 1000]'],
  [{ PidMode: 'mine' }, 'invalid PID mode: mine'],
  [
    { IpcMode: 'container:closed' },
    /non-shareable IPC \(hint: use IpcMode:shareable for the donor container\)$/,
  ],
  [{ PidMode: 'container:gone' }, 'No such container: gone'],
  [
    { UsernsMode: 'auto' },
    'invalid USER mode: auto: user namespace remapping is not enabled on this host; use --user',
  ],
  [{ Runtime: 'runsc' }, 'unknown or invalid runtime name: runsc'],
  [{ Isolation: 'hyperv' }, "invalid isolation 'hyperv' on linux"],
  [{ PortBindings: { '99999/tcp': [] } }, 'invalid port specification: "99999/tcp"'],
  [{ PortBindings: { '80/tcp': [{ HostPort: 'x' }] } }, 'invalid port specification: "x"'],
  [{ ExtraHosts: ['db'] }, 'bad format for add-host: "db"'],
  [{ ExtraHosts: ['db:here'] }, 'invalid IP address in add-host: "here"'],
  [{ DeviceCgroupRules: ['c 1'] }, "invalid device cgroup rule format: 'c 1'"],
  [
    { DeviceRequests: [{ Driver: 'tpu', Count: 1, Capabilities: [['tpu']] }] },
    'could not select device driver "tpu" with capabilities: [[tpu]]',
  ],
  [{ Binds: ['/a:/b:/c:/d'] }, "invalid volume specification: '/a:/b:/c:/d'"],
  [{ Binds: ['/a:/b:fast'] }, 'invalid mode: fast'],
  [
    { Binds: ['/a:b'] },
    "invalid volume specification: '/a:b': invalid mount config for type \"bind\": invalid mount path: 'b' mount path must be absolute",
  ],
  [{ Binds: ['/a:/x', '/b:/x/'] }, 'Duplicate mount point: /x'],
  [{ Binds: ['/a:/x'], Tmpfs: { '/x': '' } }, 'Duplicate mount point: /x'],
  [{ Tmpfs: { '/x': 'huge=1' } }, 'invalid tmpfs option "huge"'],
  [{ VolumesFrom: ['gone'] }, 'No such container: gone'],
  [mount({ Target: '' }), 'invalid mount config for type "bind": field Target must not be empty'],
  [
    mount({ Target: '/' }),
    "invalid mount config for type \"bind\": invalid specification: destination can't be '/'",
  ],
  [
    mount({ Type: 'npipe', Target: '/x' }),
    'invalid mount config for type "npipe": mount type unknown',
  ],
  [
    mount({ Target: '/x', VolumeOptions: { NoCopy: true } }),
    'VolumeOptions must not be specified on mount type "bind"',
  ],
  [
    { NetworkMode: 'container:db', PublishAllPorts: true },
    'conflicting options: port publishing and the container type network mode',
  ],
  [
    { AutoRemove: true, RestartPolicy: { Name: 'always' } },
    "can't create 'AutoRemove' container with restart policy",
  ],
] as const) {
  test(`the host config ${JSON.stringify(hostConfig)} is rejected`, (t) => {
    if (typeof message === 'string') t.is(refusal(hostConfig), wrong(message));
    else t.regex(refusal(hostConfig), message);
  });
}

test('an invalid environment, working directory, stop signal or health check is rejected', (t) => {
  t.is(refusal({}, { Env: ['=x'] }), wrong('invalid environment variable: =x'));
  t.is(
    refusal({}, { WorkingDir: 'srv' }),
    wrong("the working directory 'srv' is invalid, it needs to be an absolute path"),
  );
  t.is(refusal({}, { StopSignal: 'SIGNOPE' }), wrong('invalid signal: SIGNOPE'));
  t.is(
    refusal({}, { Healthcheck: { Test: ['CMD', 'x'], Interval: 5 } }),
    wrong('Interval in Healthcheck cannot be less than 1ms'),
  );
  t.is(refusal({}), 'accepted');
});

test('a command can be sent as a string', (t) => {
  const { config } = checkRequest({ Image: 'web:1', Cmd: 'ls', Entrypoint: ['sh', '-c'] });
  t.deepEqual([config.entrypoint, config.cmd], [['sh', '-c'], ['ls']]);
});

test('size is the only supported storage option', (t) => {
  t.is(refusal({ StorageOpt: { size: '1G' } }), 'accepted');
  t.is(refusal({ StorageOpt: { foo: '1G' } }), wrong('Unknown option foo'));
  t.regex(refusal({ StorageOpt: { size: 'much' } }), /invalid size: 'much'/);
});

test('unsupported log and endpoint options are rejected by name', (t) => {
  t.regex(refusal({ LogConfig: { Type: 'splunk' } }), /splunk needs splunk-url/);
  t.regex(
    refusal({ LogConfig: { Config: { 'splunk-index': 'a' } } }),
    /'splunk-index' for json-file/,
  );
  t.regex(refusal({ LogConfig: { Type: 'etwlogs' } }), /^unimplemented: .*"etwlogs"/);
  const unknown = wrong("logger: no log driver named 'as df' is registered");
  t.is(refusal({ LogConfig: { Type: 'as df' } }), unknown);
  const optioned = (name: string, value: string) =>
    refusal({ NetworkMode: 'front' }, {}, { front: { DriverOpts: { [name]: value } } });
  t.regex(
    optioned('com.docker.network.endpoint.other', '1'),
    /^unimplemented: .*the endpoint driver option com.docker.network.endpoint.other/,
  );
  t.regex(
    optioned('com.docker.network.endpoint.sysctls', 'net.ipv4.conf.eth0.log_martians=1'),
    /^invalid-argument: invalid endpoint sysctl "net.ipv4.conf.eth0.log_martians=1"/,
  );
});

test('an image for another platform is not found, so that clients pull the right one', (t) => {
  const image = imageFixture();
  for (const platform of ['', 'linux/amd64', 'linux/x86_64', 'linux']) {
    t.notThrows(() => checkPlatform(image, 'web:1', platform));
  }
  t.throws(() => checkPlatform(image, 'web:1', 'linux/arm64/v8'), {
    message:
      'image with reference web:1 was found but does not provide the specified platform (linux/arm64/v8)',
  });
});
