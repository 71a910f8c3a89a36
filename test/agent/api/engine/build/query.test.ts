import test from 'ava';
import { parsePruneQuery } from '../../../../../agent/api/engine/build/prune-query.ts';
import { parseBuildQuery } from '../../../../../agent/api/engine/build/query.ts';

const read = (query: string) => parseBuildQuery(new URLSearchParams(query));

test('parseBuildQuery() reads what the docker CLI sends', (t) => {
  const { limits, ...rest } = read(
    'buildargs=%7B%22A%22%3A%221%22%2C%22B%22%3Anull%7D&cachefrom=%5B%22web%3A1%22%5D&cgroupparent=&cpuperiod=0' +
      '&cpuquota=50000&cpusetcpus=0-1&cpusetmems=&cpushares=0&dockerfile=docker%2FDockerfile&extrahosts=a%3A10.0.0.1' +
      '&extrahosts=b%3Dfd00%3A%3A1&forcerm=1&labels=%7B%22x%22%3A%22y%22%7D&memory=67108864&memswap=-1&networkmode=host' +
      '&nocache=1&pull=1&q=1&rm=1&shmsize=0&t=web&t=reg.example%3A5000%2Fweb%3A2&t=web%3Alatest&target=prod' +
      '&ulimits=%5B%7B%22Name%22%3A%22nofile%22%2C%22Hard%22%3A9%2C%22Soft%22%3A8%7D%5D&version=1&buildid=abc',
  );
  t.deepEqual(rest, {
    version: 1,
    dockerfile: 'docker/Dockerfile',
    names: ['web:latest', 'reg.example:5000/web:2'],
    remote: '',
    session: '',
    buildId: 'abc',
    isQuiet: true,
    target: 'prod',
    platform: '',
    args: { A: '1', B: null },
    labels: { x: 'y' },
    noCache: true,
    pull: true,
    cacheFrom: ['web:1'],
    network: 'host',
    extraHosts: [
      { name: 'a', address: '10.0.0.1' },
      { name: 'b', address: 'fd00::1' },
    ],
    squash: false,
  });
  t.deepEqual(limits, {
    memoryBytes: 67108864,
    memorySwapBytes: -1,
    cpuQuotaUs: 50000,
    cpusetCpus: '0-1',
    ulimits: [{ name: 'nofile', soft: 8, hard: 9 }],
  });
});

const REFUSED: readonly (readonly [string, RegExp])[] = [
  ['version=3', /invalid version 3/],
  ['t=Web', /must be lowercase/],
  [`t=web@sha256:${'a'.repeat(64)}`, /cannot contain a digest/],
  ['buildargs=%7B', /invalid buildargs: .*JSON/],
  ['buildargs=%5B%5D', /invalid buildargs/],
  ['labels=%7B%22a%22%3A1%7D', /invalid labels/],
  ['memory=64m', /invalid memory: "64m" is not a whole number/],
  ['ulimits=%5B1%5D', /invalid ulimits/],
  ['extrahosts=alone', /bad format for add-host: "alone"/],
  ['platform=foobar', /"foobar": unknown operating system or architecture/],
  ['isolation=hyperv', /Unsupported isolation/],
  ['outputs=%5B%7B%22Type%22%3A%22local%22%7D%5D', /require docker buildx/],
];

for (const [query, reason] of REFUSED) {
  test(`parseBuildQuery() rejects ${query}`, (t) => {
    t.regex(t.throws(() => read(query)).message, reason);
  });
}

test('parsePruneQuery() reads both the old and the new storage limit parameters', (t) => {
  const prune = (query: string) => parsePruneQuery(new URLSearchParams(query), 10_000);
  t.deepEqual(prune(''), { all: false, filters: {} });
  t.deepEqual(prune('all=1&keep-storage=500&filters=%7B%22until%22%3A%7B%224s%22%3Atrue%7D%7D'), {
    all: true,
    keepBytes: 500,
    unusedSinceMs: 6_000,
    filters: {},
  });
  t.deepEqual(
    prune(
      'reserved-space=1&max-used-space=2&min-free-space=3&filters=%7B%22id%22%3A%5B%22a%22%5D%7D',
    ),
    { all: false, keepBytes: 1, mostBytes: 2, freeBytes: 3, filters: { id: ['a'] } },
  );
  t.throws(() => prune('keep-storage=1G'), { message: /keep-storage is in bytes/ });
  t.throws(() => prune('filters=%7B%22name%22%3A%5B%22a%22%5D%7D'), { message: /invalid filter/ });
});

test('parsePruneQuery() accepts the label filters of docker system prune, which no cache has', (t) => {
  const prune = (name: string) => {
    const filters = JSON.stringify({ [name]: ['keep'] });
    return parsePruneQuery(new URLSearchParams({ filters }), 10_000);
  };
  t.is(prune('label'), undefined);
  t.deepEqual(prune('label!'), { all: false, filters: {} });
});
