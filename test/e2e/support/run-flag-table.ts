// The table of `docker run` flags and the host state that its rows need. run-flags.test.ts checks the effect of each row, and the
// differential tests compare it with dockerd.
import { existsSync, mkdtempSync, readFileSync, rmdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Host, IMAGE, type TestCluster } from './cluster.ts';

const FILES = mkdtempSync(join(tmpdir(), 'shoal-e2e-flags-'));
process.once('exit', () => rmSync(FILES, { recursive: true, force: true }));
/** The cgroup of containers with a real-time CPU budget. Test files run concurrently, so each has its own. */
const PARENT = `/shoal-e2e-flags-${process.pid}`;
/** /dev/shm is shared with the machine. */
const SHM_FILE = `/dev/shm/flags-of-host-${process.pid}`;

/** Creates the files, network and container that the rows refer to. */
export async function prepareFlagHost(cluster: TestCluster, host: Host): Promise<void> {
  for (const [name, text] of Object.entries(files)) writeFileSync(`${FILES}/${name}`, text);
  await cluster.exec(host, 'sh', '-c', PREPARE);
  await cluster.ok(
    host,
    'network create --ipv6 --subnet 10.210.0.0/24 --subnet fd00:210::/64 flags-net',
  );
  const script = 'echo theirs >/shared/note; echo in memory >/dev/shm/note; exec sleep 1001';
  const donor = words(
    '--name flags-donor --network flags-net --ipc shareable -v flags-donor:/shared',
  );
  await cluster.ok(host, 'run -d', ...donor, IMAGE, 'sh', '-c', script);
}

/** Removes all containers, and what the rows create outside the host's namespaces. */
export async function cleanUpFlagHost(cluster: TestCluster, host: Host): Promise<void> {
  const { stdout } = await cluster.docker(host, 'ps -aq');
  await cluster.docker(host, 'rm -f', ...words(stdout));
  const script = `rm ${SHM_FILE}; for d in /sys/fs/cgroup${PARENT} /sys/fs/cgroup/*${PARENT}; do rmdir $d; done`;
  await cluster.exec(host, 'sh', '-c', script);
}

/** Splits a row's arguments into single flags, each with its value. */
export function flagsOf({ args }: Pick<Group, 'args'>): string[][] {
  const flags: string[][] = [];
  for (const word of args) {
    if (word.startsWith('--')) flags.push([word]);
    else flags.at(-1)?.push(word);
  }
  return flags;
}

const files = {
  env: 'FROM_FILE=yes\n',
  labels: 'shape=round\n',
  note: 'on the host\n',
  'profile.json': JSON.stringify({
    defaultAction: 'SCMP_ACT_ALLOW',
    syscalls: [{ names: ['mkdir', 'mkdirat'], action: 'SCMP_ACT_ERRNO', errnoRet: 95 }],
  }),
};
/** A vendor's CDI spec. The test machine has no GPU, so the device maps to /dev/null. */
const CDI = JSON.stringify({
  cdiVersion: '0.6.0',
  kind: 'nvidia.com/gpu',
  devices: [
    {
      name: 'all',
      containerEdits: {
        env: ['GPU=all'],
        deviceNodes: [{ path: '/dev/gpu0', hostPath: '/dev/null' }],
      },
    },
  ],
});
const PREPARE = `touch ${SHM_FILE}
mkdir -p /run/cdi && echo '${CDI}' >/run/cdi/gpu.json
mkdir -p /sys/fs/cgroup/cpu${PARENT} && echo 100000 >/sys/fs/cgroup/cpu${PARENT}/cpu.rt_runtime_us`;

/** A check on the output of a script in the container. */
type Seen = readonly [script: string, printed: string | RegExp];
/** A check on the output of `docker inspect`. */
type Shown = Readonly<{ shown: string; as: string | RegExp }>;
/** A check on the OCI specification, for features that the test kernel or machine lacks. */
type Specified = Readonly<{ specified: string; as: string | RegExp; why: string }>;

/** A check on the output of a command that runs on the host while the container is running. */
type Asked = Readonly<{ asked: string; as: string | RegExp }>;

export type Group = Readonly<{
  args: readonly string[];
  /** A script that runs in the container before the checks. */
  begin?: string;
  flags: Readonly<Record<string, Seen | Shown | Specified | Asked>>;
  /** Expected warning on the stderr of `docker run`. */
  warns?: RegExp;
}>;

/** Returns a script that prints a limit from its cgroup v1 or v2 file. */
const limit = (v1: string, v2: string) =>
  `cd /sys/fs/cgroup; if [ -e cgroup.controllers ]; then cat ${v2}; else cat ${v1}; fi`;
const capabilities = "grep CapEff /proc/self/status | cut -f2 | sed 's/^0*//'";

export const GROUPS: Readonly<Record<string, Group>> = {
  'identity and environment': {
    args: [
      ...words('--network none --name flags-who --hostname web.example --domainname nis.example'),
      ...words('--add-host db:192.0.2.7 --dns 192.0.2.53 --dns-search corp.example'),
      ...words('--dns-option ndots:3 --user www --group-add 5 --workdir /tmp --env COLOR=blue'),
      ...words(`--env-file ${FILES}/env --label color=blue --label-file ${FILES}/labels`),
      ...words('--annotation org.example.a=b --entrypoint /bin/busybox --tty --init'),
      ...words(`--cidfile ${FILES}/id --pull never --quiet --platform linux/amd64`),
      ...words('--stop-signal USR1 --stop-timeout 3 --detach-keys ctrl-x --sig-proxy=false'),
      ...words('--runtime io.containerd.runc.v2 --isolation default'),
    ],
    flags: {
      hostname: ['hostname', 'web.example'],
      domainname: ['cat /proc/sys/kernel/domainname', 'nis.example'],
      'add-host': ['grep db /etc/hosts', /^192\.0\.2\.7\s+db$/],
      dns: ['grep nameserver /etc/resolv.conf', 'nameserver 192.0.2.53'],
      'dns-search': ['grep search /etc/resolv.conf', 'search corp.example'],
      'dns-option': ['grep options /etc/resolv.conf', 'options ndots:3'],
      user: ['id -un', 'www'],
      'group-add': ['id -G', /\b5\b/],
      workdir: ['pwd', '/tmp'],
      env: ['echo $COLOR', 'blue'],
      'env-file': ['echo $FROM_FILE', 'yes'],
      entrypoint: ['tr "\\0" " " </proc/self/cmdline', /^tr /],
      tty: ['tty', /^\/dev\/(pts|console)/],
      init: ['tr "\\0" " " </proc/1/cmdline', /^\/sbin\/docker-init -- \/bin\/busybox/],
      name: { shown: '{{.Name}}', as: '/flags-who' },
      label: { shown: '{{.Config.Labels.color}}', as: 'blue' },
      'label-file': { shown: '{{.Config.Labels.shape}}', as: 'round' },
      annotation: {
        specified: 'annotations',
        as: /"org.example.a":"b"/,
        why: 'for the OCI runtime alone',
      },
      platform: { shown: '{{.Platform}}', as: 'linux' },
      'stop-signal': { shown: '{{.Config.StopSignal}}', as: 'USR1' },
      'stop-timeout': { shown: '{{.Config.StopTimeout}}', as: '3' },
      runtime: { shown: '{{.HostConfig.Runtime}}', as: 'io.containerd.runc.v2' },
      isolation: { shown: '{{.HostConfig.Isolation}}', as: 'default' },
    },
  },
  limits: {
    args: [
      ...words('--network none --memory 64m --memory-swap 96m --memory-reservation 32m'),
      ...words('--memory-swappiness 10 --pids-limit 50 --cpu-shares 512 --cpu-period 50000'),
      ...words('--cpu-quota 10000 --cpuset-cpus 0 --cpuset-mems 0 --oom-score-adj 200'),
      ...words('--ulimit nofile=100:200 --shm-size 1m --device-read-bps /dev/loop0:1mb'),
      ...words('--device-write-bps /dev/loop0:2mb --device-read-iops /dev/loop0:10'),
      ...words('--device-write-iops /dev/loop0:20 --oom-kill-disable'),
    ],
    flags: {
      memory: [limit('memory/memory.limit_in_bytes', 'memory.max'), '67108864'],
      'memory-swap': [
        limit('memory/memory.memsw.limit_in_bytes', 'memory.swap.max'),
        /^(100663296|33554432)$/,
      ],
      'memory-reservation': ignoresSoftLimits()
        ? {
            specified: 'linux',
            as: /"reservation":33554432\b/,
            why: 'this kernel drops soft limits',
          }
        : [limit('memory/memory.soft_limit_in_bytes', 'memory.low'), '33554432'],
      'memory-swappiness': [limit('memory/memory.swappiness', '/dev/null'), /^(10)?$/],
      'oom-kill-disable': [
        limit('memory/memory.oom_control', '/dev/null'),
        /^(oom_kill_disable 1.*)?$/s,
      ],
      'pids-limit': [limit('pids/pids.max', 'pids.max'), '50'],
      'cpu-shares': [limit('cpu/cpu.shares', 'cpu.weight'), /^(512|20|59)$/],
      'cpu-period': [limit('cpu/cpu.cfs_period_us', 'cpu.max'), /50000$/],
      'cpu-quota': [limit('cpu/cpu.cfs_quota_us', 'cpu.max'), /^10000/],
      'cpuset-cpus': [limit('cpuset/cpuset.cpus', 'cpuset.cpus'), '0'],
      'cpuset-mems': [limit('cpuset/cpuset.mems', 'cpuset.mems'), '0'],
      'device-read-bps': [throttle('read_bps', 'rbps'), /1048576/],
      'device-write-bps': [throttle('write_bps', 'wbps'), /2097152/],
      'device-read-iops': [throttle('read_iops', 'riops'), /10/],
      'device-write-iops': [throttle('write_iops', 'wiops'), /20/],
      'oom-score-adj': ['cat /proc/self/oom_score_adj', '200'],
      ulimit: ['ulimit -Sn; ulimit -Hn', '100\n200'],
      'shm-size': ['df -k /dev/shm | tail -1', /\b1024\b/],
    },
  },
  'processors and cgroups': {
    args: words(
      `--network none --cpus 0.5 --cgroup-parent ${PARENT} --cpu-rt-runtime 1000 --cpu-rt-period 1000000 --cgroupns host`,
    ),
    flags: {
      cpus: [limit('cpu/cpu.cfs_quota_us', 'cpu.max'), /^50000/],
      'cgroup-parent': ['cat /proc/self/cgroup', new RegExp(`:${PARENT}/[0-9a-f]{64}`)],
      'cpu-rt-runtime': [limit('cpu/cpu.rt_runtime_us', '/dev/null'), '1000'],
      'cpu-rt-period': [limit('cpu/cpu.rt_period_us', '/dev/null'), '1000000'],
      cgroupns: ['readlink /proc/self/ns/cgroup', /^cgroup:/],
    },
  },
  capabilities: {
    args: [
      ...words('--network none --cap-drop ALL --cap-add NET_BIND_SERVICE --read-only'),
      ...words('--security-opt no-new-privileges'),
      ...words(`--security-opt seccomp=${FILES}/profile.json`),
    ],
    flags: {
      'cap-drop': [capabilities, '400'],
      'cap-add': [capabilities, '400'],
      'security-opt': [
        'grep NoNewPrivs /proc/self/status; mkdir /dev/shm/x',
        /NoNewPrivs:\t1\n.*(not supported|Not supported)/,
      ],
      'read-only': ['touch /x', /Read-only file system/],
    },
  },
  'a privileged container': {
    args: words('--network none --privileged'),
    flags: {
      privileged: ['ls /dev/loop0; mount -t tmpfs x /tmp && echo mounted', '/dev/loop0\nmounted'],
    },
  },
  devices: {
    args: [
      ...words('--network none --device /dev/fuse:/dev/mine:r --gpus all'),
      ...['--device-cgroup-rule', 'c 10:229 r'],
    ],
    flags: {
      device: ['head -c 0 /dev/mine && echo read; : >/dev/mine', /^read\n.*not permitted/],
      'device-cgroup-rule': ['mknod /tmp/f c 10 229 && head -c 0 /tmp/f && echo read', 'read'],
      gpus: ['echo $GPU; ls /dev/gpu0', 'all\n/dev/gpu0'],
    },
  },
  'namespaces of the host': {
    args: words('--network host --pid host --ipc host --uts host --userns host'),
    flags: {
      network: ['ls /sys/class/net | grep -v lo | head -1', /./],
      pid: ['ps | grep -c "[c]ontainerd "', /^[1-9]/],
      ipc: [`ls ${SHM_FILE}`, SHM_FILE],
      uts: ['hostname', 'h1'],
      userns: ['cut -c 1-40 /proc/self/uid_map', /^0\s+0\s/],
    },
  },
  files: {
    args: [
      ...words(`--network none --volume ${FILES}/note:/note:ro --volume flags-data:/data`),
      ...words('--volume /anonymous --volume-driver local --tmpfs /fast:size=1m,exec'),
      ...words(
        `--mount type=bind,src=${FILES},dst=/all,ro --mount type=image,src=${IMAGE},dst=/image --sysctl net.ipv4.ip_forward=1`,
      ),
      ...words('--use-api-socket --log-driver json-file --log-opt max-size=1m'),
    ],
    flags: {
      volume: ['cat /note; echo x >/note', /^on the host\n.*Read-only file system/],
      mount: [
        'ls -d /all/env /image/bin; touch /all/x',
        /^\/all\/env\n\/image\/bin\n.*Read-only file system/,
      ],
      'volume-driver': { shown: '{{range .Mounts}}{{.Driver}} {{end}}', as: /local/ },
      tmpfs: [
        'grep " /fast " /proc/mounts',
        /^tmpfs \/fast tmpfs rw,nosuid,nodev,relatime,size=1024k/,
      ],
      sysctl: ['cat /proc/sys/net/ipv4/ip_forward', '1'],
      'use-api-socket': ['ls /var/run/docker.sock', '/var/run/docker.sock'],
      'log-driver': { shown: '{{.HostConfig.LogConfig.Type}}', as: 'json-file' },
      'log-opt': { shown: '{{.HostConfig.LogConfig.Config}}', as: /max-size:1m/ },
    },
  },
  networks: {
    begin: 'serve >/dev/null 2>&1 & until netstat -ltn | grep -q :80; do usleep 10000; done',
    args: [
      ...words(
        '--network flags-net --ip 10.210.0.77 --ip6 fd00:210::77 --mac-address 02:00:00:00:00:07',
      ),
      ...words('--link-local-ip 169.254.3.3'),
      ...words('--network-alias shop --link flags-donor:db --publish 8123:80 --expose 81'),
      ...words('--publish-all'),
    ],
    flags: {
      network: ['ls /sys/class/net', 'eth0\nlo'],
      ip: ['ip -4 addr show eth0', /inet 10\.210\.0\.77\/24/],
      ip6: ['ip -6 addr show eth0', /inet6 fd00:210::77\/64/],
      'link-local-ip': ['ip -4 addr show eth0', /inet 169\.254\.3\.3\//],
      'mac-address': ['cat /sys/class/net/eth0/address', '02:00:00:00:00:07'],
      'network-alias': ['nslookup shop', /10\.210\.0\.77/],
      link: ['nslookup db', /Address: 10\.210\.0\.\d+/],
      publish: { asked: 'curl -s http://127.0.0.1:8123/cgi-bin/index.cgi', as: /^Hello from/ },
      expose: { shown: '{{.Config.ExposedPorts}}', as: /81\/tcp/ },
      'publish-all': { shown: '{{(index .NetworkSettings.Ports "81/tcp")}}', as: /\d{4}/ },
    },
  },
  'health checks': {
    args: [
      ...words('--network none --health-interval 1s --health-retries 2 --health-timeout 4s'),
      ...words('--health-start-period 5s --health-start-interval 3s'),
      ...['--health-cmd', 'test -e /tmp'],
    ],
    flags: {
      'health-cmd': { shown: '{{.Config.Healthcheck.Test}}', as: '[CMD-SHELL test -e /tmp]' },
      'health-interval': { shown: '{{.Config.Healthcheck.Interval}}', as: '1s' },
      'health-retries': { shown: '{{.Config.Healthcheck.Retries}}', as: '2' },
      'health-timeout': { shown: '{{.Config.Healthcheck.Timeout}}', as: '4s' },
      'health-start-period': { shown: '{{.Config.Healthcheck.StartPeriod}}', as: '5s' },
      'health-start-interval': { shown: '{{.Config.Healthcheck.StartInterval}}', as: '3s' },
    },
  },
  'resources shared with another container': {
    args: [
      ...words('--network none --volumes-from flags-donor:ro --pid container:flags-donor'),
      ...words('--ipc container:flags-donor --no-healthcheck'),
    ],
    flags: {
      'volumes-from': ['cat /shared/note; touch /shared/x', /^theirs\n.*Read-only file system/],
      pid: ['ps | grep -c "[s]leep 1001"', '1'],
      ipc: ['cat /dev/shm/note', 'in memory'],
      'no-healthcheck': { shown: '{{.Config.Healthcheck.Test}}', as: '[NONE]' },
    },
  },
  'features that the kernel lacks': {
    args: words('--network none --blkio-weight 300 --blkio-weight-device /dev/loop0:200'),
    warns: /does not support Block I\/O weight or .*does not support Block I\/O weight_device/s,
    flags: {
      'blkio-weight': { shown: '{{.HostConfig.BlkioWeight}}', as: '300' },
      'blkio-weight-device': { shown: '{{.HostConfig.BlkioWeightDevice}}', as: /loop0/ },
    },
  },
};

/** Flags that are rejected, each with a sample value and the expected error. */
export const REFUSED: Readonly<Record<string, readonly [value: string, words: RegExp]>> = {
  'storage-opt': ['size=1G', /--storage-opt is supported only for overlay over xfs/],
  'cpu-count': ['2', /only supported on a Docker daemon running on windows/],
  'cpu-percent': ['2', /only supported on a Docker daemon running on windows/],
  'io-maxbandwidth': ['1m', /only supported on a Docker daemon running on windows/],
  'io-maxiops': ['2', /only supported on a Docker daemon running on windows/],
};

/**
 * Reports whether the kernel silently ignores cgroup v1 soft limits, as Linux 7.3 does. The limit is then visible only
 * in the OCI specification.
 */
function ignoresSoftLimits(): boolean {
  if (!existsSync('/sys/fs/cgroup/memory/memory.soft_limit_in_bytes')) return false;
  const group = mkdtempSync('/sys/fs/cgroup/memory/shoal-e2e-');
  try {
    writeFileSync(`${group}/memory.soft_limit_in_bytes`, '33554432');
    return readFileSync(`${group}/memory.soft_limit_in_bytes`, 'utf8').trim() !== '33554432';
  } finally {
    rmdirSync(group);
  }
}

export function words(text: string): string[] {
  return text.split(/\s+/).filter(Boolean);
}

function throttle(v1: string, v2: string): string {
  return limit(`blkio/blkio.throttle.${v1}_device`, `io.max | grep -o '${v2}=[0-9]*'`);
}
