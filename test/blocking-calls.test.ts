// Restricts the calls that can block a daemon. shared/README.md explains the alternatives for users' paths.
import { globSync, readFileSync } from 'node:fs';
import { matchesGlob } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const SOURCES = globSync('{agent,manager,shared}/**/*.ts', { cwd: ROOT })
  .filter((file) => !file.startsWith('shared/gen/'))
  .map((file) => ({ file, text: readFileSync(`${ROOT}/${file}`, 'utf8') }));

/**
 * The files that may call synchronous functions of `node:fs`. Add a file only if all of its paths belong to Shoal or to
 * the operating system, or have been checked with `canHang`.
 */
const SYNCHRONOUS = [
  'agent/api/access-log/io/spool.ts',
  'agent/api/buildkit/io/{context-cache,file-index,received-tree}.ts',
  'agent/api/engine/io/persistent-socket.ts',
  'agent/api/git/io/sandbox.ts',
  'agent/api/task-logs/io/grep-worker.ts',
  'agent/builder/sbom/io/image-packages.ts',
  'agent/builder/solver/io/{build-marker,build-steps,cache-files,cache-mounts}.ts',
  'agent/builder/solver/io/{empty-directory,layer-files,open-builder,remote-files}.ts',
  'agent/builder/solver/io/{step-mounts,step-runtime}.ts',
  'agent/cluster/node/io/{inventory,node-store}.ts',
  'agent/cluster/load-metrics/io/container-reader.ts',
  'agent/cluster/volumes/csi/io/watchdog.ts',
  'agent/cluster/volumes/replicated/io/{file-system,kernel,linux-copy}.ts',
  'agent/cluster/volumes/replicated/io/{host-replication,support}.ts',
  'agent/containers/disk/io/{reserve,usage}.ts',
  'agent/containers/log-drivers/io/position-file.ts',
  'agent/containers/plugins/io/log-stream.ts',
  'agent/containers/runtime/cgroups/io/cgroup-files.ts',
  'agent/containers/runtime/containerd/io/{bundles,containerd-daemon,crun-fixes,wrappers}.ts',
  'agent/containers/runtime/containerd/io/takeover.ts',
  'agent/containers/runtime/exec/io/fifos.ts',
  'agent/containers/runtime/io/{container-directories,host}.ts',
  'agent/containers/runtime/mounts/io/{container-root,docker-data-root,engine-socket}.ts',
  'agent/containers/runtime/mounts/io/{image-mounts,open-beneath,root-marker,shared-memory}.ts',
  'agent/containers/runtime/mounts/io/{subpaths,volume-contents}.ts',
  'agent/containers/runtime/security/io/confinement.ts',
  'agent/containers/runtime/spec/io/{devices,user-files}.ts',
  'agent/containers/runtime/streams/io/{container-pipes,log-helper,log-helper-watch}.ts',
  'agent/containers/shipped/io/memory-copies.ts',
  'agent/containers/standalone/io/pending-operations.ts',
  'agent/containers/usage/io/host-usage.ts',
  'agent/containers/volume/io/volume-copies.ts',
  'agent/host/disk/io/{digest-store,disk-space}.ts',
  'agent/host/kernel/io/modules.ts',
  'agent/host/process/io/{cpu-demand,outdated-processes,processes,supervisor}.ts',
  'agent/image/io/trust.ts',
  'agent/network/dns/io/{dns-redirect,dns-resolvers,socket-keeper}.ts',
  'agent/network/host-managers/io/exclude-links.ts',
  'agent/network/host-routes/io/host-routes.ts',
  'agent/network/kernel/io/{change-detection,forwarding,network-features,wireguard-device}.ts',
  'agent/network/overlay/io/wireguard.ts',
  'agent/network/paths/io/probe-links.ts',
  'agent/network/proxy/backlog/io/{read-backlog,reporter}.ts',
  'agent/network/proxy/haproxy/io/open-haproxy.ts',
  'agent/network/proxy/io/{installed-haproxy,launcher,process-tree}.ts',
  'agent/settings/io/{directory-locks,host-config-file}.ts',
  'manager/api/audit/io/audit-file.ts',
  'manager/operations/migration/io/kept-snapshot.ts',
  'manager/raft/io/directory-disk.ts',
  'manager/server/startup/io/forced-recovery.ts',
  'shared/backups/io/restic-process.ts',
  'shared/io/{directory-lock,file-systems,replace-file}.ts',
  'shared/process/io/thread-times.ts',
  'shared/scan/io/{osv-file,zip-files}.ts',
];

/** The files that may block on a program, which they run once to query or configure the host. */
const BLOCKING_PROGRAMS = [
  'agent/cluster/node/io/description.ts',
  'agent/containers/runtime/containerd/io/wrappers.ts',
  'agent/containers/runtime/security/io/confinement.ts',
  'agent/network/overlay/io/wireguard.ts',
  'shared/io/run-program.ts',
];

/** The files that may start a process without a deadline, because it is a daemon or serves a stream. */
const WITHOUT_DEADLINE = [
  'agent/api/engine/io/persistent-socket.ts',
  'agent/builder/solver/io/step-runtime.ts',
  'agent/cluster/volumes/replicated/io/kernel.ts',
  'agent/containers/log-drivers/io/transport.ts',
  'agent/containers/runtime/io/port-link.ts',
  'agent/containers/runtime/streams/io/container-pipes.ts',
  'agent/host/file-tool/io/file-tool.ts',
  'agent/host/process/io/supervisor.ts',
  'agent/image/io/decompress.ts',
  'agent/network/dns/io/socket-keeper.ts',
  'agent/network/floating/io/holder.ts',
  'agent/network/kernel/io/{rule-watch,shells}.ts',
  'agent/network/paths/io/responder.ts',
  'agent/network/proxy/io/launcher.ts',
  'shared/backups/io/restic-process.ts',
  'shared/io/{run-on-path,run-program}.ts',
];

/** Reports whether a module uses a synchronous function of `node:fs`, except on a literal path of the system. */
function hasSynchronousCall(text: string): boolean {
  const imports = /import ([^;]*) from 'node:fs';/g;
  const names = [...text.matchAll(imports)].map(([, list = '']) => list).join();
  if (/^(\w+(,|$)|\*)|Sync as /.test(names)) return true;
  const body = text.replace(imports, '');
  return (names.match(/\w+Sync\b/g) ?? []).some((name) =>
    new RegExp(`\\b${name}\\b(?!\\(\\s*['\`]/(proc|sys|etc|run)/[^'\`]*['\`])`).test(body),
  );
}

function unlisted(allowed: readonly string[], isUsed: (text: string) => boolean): string[] {
  return SOURCES.filter(({ text }) => isUsed(text))
    .map(({ file }) => file)
    .filter((file) => !allowed.some((pattern) => matchesGlob(file, pattern)));
}

test('only the listed files access files synchronously', (t) => {
  t.deepEqual(unlisted(SYNCHRONOUS, hasSynchronousCall), []);
});

test('only the listed files run programs synchronously or without a deadline', (t) => {
  t.deepEqual(
    unlisted(BLOCKING_PROGRAMS, (text) => text.includes('runCheckedSync')),
    [],
  );
  t.deepEqual(
    unlisted(WITHOUT_DEADLINE, (text) => text.includes('startProcess(')),
    [],
  );
});

test('synchronous calls are recognized', (t) => {
  for (const [imported, code, isFound] of [
    ['{ statSync }', 'statSync(source)', true],
    ['{ existsSync }', 'paths.filter(existsSync)', true],
    ['{ statSync as stat }', 'stat(source)', true],
    ['fs', 'fs.statSync(source)', true],
    ['* as fs', 'fs.statSync(source)', true],
    ['{ readFileSync }', "readFileSync('/proc/stat', 'utf8')", false],
    ['{ constants }', 'gzipSync(data)', false],
  ] as const)
    t.is(hasSynchronousCall(`import ${imported} from 'node:fs';\n${code}`), isFound, code);
});
