import test from 'ava';
import { parseFrontendOptions } from '../../../../agent/api/buildkit/frontend-options.ts';

test('the frontend options default to the Dockerfile in the context directory', (t) => {
  t.like(parseFrontendOptions({}), {
    filename: 'Dockerfile',
    contextName: 'context',
    dockerfileName: 'dockerfile',
    isDockerfileLocal: false,
    context: '',
    noCache: false,
    pull: false,
    limits: {},
  });
});

test('the frontend options that buildx sends are parsed', (t) => {
  const options = parseFrontendOptions({
    filename: 'sub/Dockerfile',
    target: 'test',
    platform: 'linux/amd64',
    'build-arg:VERSION': '1=2',
    'label:owner': 'me',
    'no-cache': 'a,b',
    'image-resolve-mode': 'pull',
    'add-hosts': 'db=10.0.0.1,six=fe80::1',
    'force-network-mode': 'none',
    'shm-size': '1024',
    ulimit: 'nofile=10:20,core=-1',
    'cgroup-parent': '/builds',
    'context:base': 'docker-image://alpine',
    'cache-imports': JSON.stringify([
      { Type: 'registry', Attrs: { ref: 'cache:1' } },
      { Type: 'local', Attrs: { src: 'cache', digest: 'sha256:1' } },
      { Type: 'gha', Attrs: {} },
    ]),
    'vcs:revision': 'abc',
  });
  t.like(options, {
    filename: 'sub/Dockerfile',
    target: 'test',
    args: { VERSION: '1=2' },
    labels: { owner: 'me' },
    noCache: ['a', 'b'],
    pull: true,
    network: 'none',
    cacheFrom: ['cache:1'],
    localCaches: [{ folder: 'cache', digest: 'sha256:1' }],
    ignoredCaches: ['gha'],
  });
  t.deepEqual(options.extraHosts, [
    { name: 'db', address: '10.0.0.1' },
    { name: 'six', address: 'fe80::1' },
  ]);
  t.deepEqual(options.limits, {
    shmSizeBytes: 1024,
    cgroupParent: '/builds',
    ulimits: [
      { name: 'nofile', soft: 10, hard: 20 },
      { name: 'core', soft: -1, hard: -1 },
    ],
  });
  t.deepEqual([...options.namedContexts], [['base', 'docker-image://alpine']]);
  t.true(parseFrontendOptions({ 'no-cache': '' }).noCache);
  t.like(parseFrontendOptions({ platform: 'linux/arm64,linux/amd64,linux/arm64' }), {
    platform: 'linux/arm64',
    platforms: ['linux/arm64', 'linux/amd64'],
  });
});

test("a frontend other than Docker's Dockerfile frontend is rejected by name", (t) => {
  const syntax = (name: string) => () =>
    parseFrontendOptions({ 'build-arg:BUILDKIT_SYNTAX': name });
  t.notThrows(syntax('docker/dockerfile:1.7-labs'));
  t.notThrows(syntax('docker.io/docker/dockerfile@sha256:00'));
  t.throws(syntax('evil/docker/dockerfile'), { message: /evil\/docker\/dockerfile/ });
  t.throws(syntax('docker/dockerfilex'), { code: 'unimplemented' });
});

for (const [options, message] of [
  [{ 'attest:sbom': 'generator=mine' }, /--sbom=true/],
  [{ 'attest:other': '' }, /attestations/],
  [{ requestid: 'frontend.other' }, /--call=other: use build/],
  [{ ulimit: 'nofile' }, /invalid ulimit: "nofile"/],
  [{ 'shm-size': 'big' }, /invalid shm-size: "big"/],
  [{ 'add-hosts': 'x' }, /invalid add-host: "x"/],
] as const) {
  test(`the frontend options ${JSON.stringify(options)} are rejected with a remedy`, (t) => {
    t.throws(() => parseFrontendOptions(options), { message });
  });
}

test('attestations are generated only on request', (t) => {
  const attest = (options: Record<string, string>) => parseFrontendOptions(options).attest;
  t.is(attest({ 'attest:provenance': 'mode=min,inline-only=true' }), undefined);
  t.is(attest({ 'attest:sbom': 'type=sbom,disabled=true' }), undefined);
  t.like(attest({ 'attest:provenance': 'type=provenance,mode=max', 'vcs:revision': 'abc' }), {
    provenance: 'max',
    sbom: false,
    vcs: { revision: 'abc' },
  });
  t.like(attest({ 'attest:sbom': '' }), { provenance: undefined, sbom: true });
});

test('the order of labels does not depend on the order in the request', (t) => {
  const { labels } = parseFrontendOptions({ 'label:b': '2', 'label:a': '1' });
  t.deepEqual(Object.keys(labels), ['a', 'b']);
});

test('options without an effect are listed for a warning', (t) => {
  const options = { future: '1', 'vcs:source': 'x', 'build-arg:BUILDKIT_CACHE_MOUNT_NS': 'a' };
  t.deepEqual(parseFrontendOptions(options).ignored, [
    'future',
    'build-arg:BUILDKIT_CACHE_MOUNT_NS',
  ]);
});
